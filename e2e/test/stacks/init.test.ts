import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { parse } from "yaml";
import { root } from "../../../tools/src/root.ts";
import { creel } from "../../src/cli.ts";
import { busyboxImage, loadEverywhere } from "../../src/images.ts";
import { takeOffline } from "../../src/offline.ts";
import { Project } from "../../src/project.ts";
import { useSharedCluster } from "../../src/shared-lab.ts";
import { ask } from "../../src/sites/sites.ts";
import { USERS_PORT } from "../../src/users.ts";
import { until } from "../../src/wait.ts";

type Variables = Record<string, string>;
/** Runs the commands of a job, with CI's secrets and variables. Returns the text in which a preview's job leaves its address. */
type Runner = (
  project: Project,
  job: "deploy" | "preview" | "remove-preview",
  stored: Variables,
) => Promise<string>;

const FILES = {
  Dockerfile: "FROM busybox\nEXPOSE 8000\nCMD echo $WHO > /index.html && exec busybox httpd -f -p 8000\n",
  "compose.yaml": "services: {web: {build: ., env_file: .env, stop_signal: SIGKILL}}",
  ".env": "WHO=laptop",
};
const HOSTILE = "--x\";$(exit 9)`false`'";

describe("the workflows of creel init", () => {
  const fixture = useSharedCluster();
  const inLab = (path: string): string => join(fixture.lab.dir, path);
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    // in place of the client's package, which takes long to make
    mkdirSync(inLab("client"));
    writeFileSync(
      inLab("client/package.json"),
      '{"name": "creel-client", "version": "0.0.0", "bin": {"creel": "creel"}}',
    );
    writeFileSync(inLab("client/creel"), `#!/bin/sh\nexec "${root}/bin/creel" "$@"\n`, { mode: 0o755 });
  });

  async function bash(cwd: string, script: string, variables: Variables): Promise<string> {
    const PATH = `${inLab("npm/bin")}:${dirname(process.execPath)}:${process.env.PATH}`;
    const npm = {
      npm_config_prefix: inLab("npm"),
      npm_config_offline: "true",
      npm_config_update_notifier: "false",
    };
    const env = { PATH, HOME: inLab("home"), ...npm, ...variables };
    return (await promisify(execFile)("bash", ["-e", "-c", script], { cwd, env })).stdout;
  }

  const github: Runner = async ({ dir }, job, stored) => {
    const workflow = parse(readFileSync(join(dir, ".github/workflows/creel.yml"), "utf8"));
    const lookUp = (name: string) => ({ ...stored, number: "12" })[name] ?? assert.fail(name);
    const given = { GITHUB_OUTPUT: inLab("output"), GITHUB_HEAD_REF: HOSTILE };
    writeFileSync(given.GITHUB_OUTPUT, "");
    for (const { run, env = {} } of workflow.jobs[job].steps as { run?: string; env?: Variables }[]) {
      const filled = Object.entries(env).map(([name, text]) => [
        name,
        text.replace(/\$\{\{ [\w.]+\.(\w+) \}\}/, (_, last: string) => lookUp(last)),
      ]);
      if (run) await bash(dir, run, { ...given, ...Object.fromEntries(filled) });
    }
    return readFileSync(given.GITHUB_OUTPUT, "utf8");
  };

  const gitlab: Runner = async ({ dir }, job, stored) => {
    const { script, variables, artifacts } = parse(readFileSync(join(dir, ".gitlab-ci.yml"), "utf8"))[
      `${job}-gitlab`
    ];
    const PREVIEW = variables?.PREVIEW.replace("$CI_MERGE_REQUEST_IID", "12") ?? "";
    await bash(dir, script.join("\n"), {
      ...stored,
      PREVIEW,
      CI_PROJECT_DIR: dir,
      CI_COMMIT_REF_NAME: HOSTILE,
    });
    return artifacts ? readFileSync(join(dir, artifacts.reports.dotenv), "utf8") : "";
  };

  async function deployBy(ci: string, run: Runner, ...options: string[]): Promise<void> {
    const { lab } = fixture;
    const { address } = lab.node("node1");
    const project = new Project(lab, ci).write(FILES);
    const hosts = ["--hostname", `${ci}.internal`, "--preview-domain", `${ci}-preview.internal`];
    const told = await project.ok("init", "--ci", ci, ...hosts, ...options);
    rmSync(join(project.dir, ".env"));
    // the admin does what init has told them
    const stored: Variables = { CREEL_CLIENT: inLab("client") };
    const admin = (line: string) =>
      bash(project.dir, line, {
        CREEL_HOST: `unix://${lab.socket("node1")}`,
        PATH: `${root}/bin:${process.env.PATH}`,
      });
    await Promise.all([
      admin(/creel preview update .*/.exec(told)?.[0] ?? assert.fail(told)),
      ...[...told.matchAll(/^ +(creel env set -e (\w+) WHO)$/gm)].map(([, line, name]) =>
        admin(`echo ${name} | ${line}`),
      ),
      ...[...told.matchAll(/ as (CREEL_\w+),.*\n +(creel .*)/g)].map(async ([, name = "", line = ""]) => {
        stored[name] = await admin(line);
        assert.match(stored[name], /^[\w+/=]{8,9999}$/);
      }),
    ]);
    await until("the users' port", () => isListening(address), 60_000);
    const shows = async (url: string, text: string) => {
      const ca = await until("the sites' CA", () => creel(lab).ok("route", "ca"));
      await until(
        `${url} answers ${text}`,
        async () => (await ask(address, url, { ca })).body === `${text}\n`,
        120_000,
      );
    };

    await run(project, "deploy", stored);
    await shows(`https://${ci}.internal`, "production");
    const output = await run(project, "preview", stored);
    assert.match(output, new RegExp(`^\\w+=https://[pm]r-12\\.${ci}-preview\\.internal\\n$`));
    await shows(output.trim().replace(/^\w+=/, ""), "previews");
    await run(project, "remove-preview", stored);
    await until(
      "the preview is gone",
      async () => !(await creel(lab).ok("stack", "ls")).includes(`${ci}-preview`),
    );
    assert.match(await project.ok("stack", "history", "-e", "production"), new RegExp(` ${ci}-ci `));
  }

  it("deploy the main branch and a preview on GitHub", () => deployBy("github", github));
  it("do so on GitLab, by way of staging [long]", () =>
    deployBy("gitlab", gitlab, "--staging-hostname", "staging.internal"));
});

function isListening(host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(USERS_PORT, host, () => resolve(Boolean(socket.destroy())));
    socket.on("error", () => resolve(false));
  });
}
