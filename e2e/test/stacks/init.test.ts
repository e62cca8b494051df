import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { type Ci, CiRunner } from "../../src/clients/ci-runner.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { USERS_PORT } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { useSharedCluster } from "../../src/lab/shared-lab.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

const release = (version: number): Record<string, string> => ({
  Dockerfile: `FROM busybox\nEXPOSE 8000\nCMD echo $WHO ${version} > /index.html && exec busybox httpd -f -p 8000\n`,
});
const compose = (ci: Ci, worker: string): Record<string, string> => ({
  "compose.yaml": `services:
  web: {build: ., image: "acme/${ci}:latest", env_file: .env, stop_signal: SIGKILL}
  ${worker}: {image: "acme/${ci}:latest", command: sleep 1000, restart: always, stop_signal: SIGKILL}`,
});

describe("the workflows of creel init", function () {
  this.timeout(1_200_000);
  const fixture = useSharedCluster();
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  async function deployBy(ci: Ci, ...options: string[]): Promise<{ project: Project; runner: CiRunner }> {
    const { lab } = fixture;
    const { address } = lab.node("node1");
    const project = new Project(lab, ci).write({
      ...release(1),
      ...compose(ci, "worker"),
      ".env": "WHO=laptop",
    });
    const hosts = ["--hostname", `${ci}.internal`, "--preview-domain", `${ci}-preview.internal`];
    const told = await project.ok("init", "--ci", ci, ...hosts, ...options);
    rmSync(join(project.dir, ".env"));
    // the admin runs the commands that init has printed
    const runner = new CiRunner(ci, lab, project.dir);
    await Promise.all([
      runner.asAdmin(/creel preview settings .*/.exec(told)?.[0] ?? assert.fail(told)),
      ...[...told.matchAll(/^ +(creel env set -e (\w+) WHO)$/gm)].map(([, line, name]) =>
        runner.asAdmin(`echo ${name} | ${line}`),
      ),
      runner.addDeployers(told),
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

    const lastCommit = async (): Promise<string | undefined> =>
      (await project.ok("stack", "history", "-e", "production", "--format=:{{.Commit}}"))
        .split("\n")[0]
        ?.slice(1);
    runner.commit("First");
    await runner.run("deploy");
    await shows(`https://${ci}.internal`, "production 1");

    project.write({ ...release(2), ...compose(ci, "renamed") });
    const second = runner.commit("Second");
    assert.match(
      await project.ok("up", "-e", "production", "--no-build", "--probation=0s"),
      /history will not name commit/,
    );
    assert.equal(await lastCommit(), "");
    await runner.run("deploy");
    await shows(`https://${ci}.internal`, "production 2");
    assert.equal(await lastCommit(), second);
    assert.doesNotMatch(await creel(lab).ok("service", "ls"), new RegExp(`${ci}\\S*_worker`));

    const output = await runner.run("preview");
    assert.match(output, new RegExp(`^\\w+=https://[pm]r-12\\.${ci}-preview\\.internal\\n$`));
    await shows(output.trim().replace(/^\w+=/, ""), "previews 2");
    await runner.run("remove-preview");
    await until(
      "the preview is gone",
      async () => !(await creel(lab).ok("stack", "ls")).includes(`${ci}-preview`),
    );
    assert.match(await project.ok("stack", "history", "-e", "production"), new RegExp(` ${ci}-ci `));
    return { project, runner };
  }

  it("deploy two commits and a preview on GitHub, and none whose tests fail", async () => {
    const { runner } = await deployBy("github");
    runner.testResults = [null, "failure"];
    await assert.rejects(runner.run("deploy"), /test\.yml: failure/);
  });

  it("do so on GitLab, by way of staging [long]", async () => {
    const { project } = await deployBy("gitlab", "--staging-hostname", "staging.internal");
    project.write({ "compose.yaml": "services: {web: {build: {context: ., args: [API_URL=$SITE_HOST]}}}" });
    const { stderr } = await project.run(["plan", "up", "-e", "production", "--from", "staging"]);
    assert.match(stderr, /staging differs in web\.build\.args\.API_URL,/);
  });

  it("give a preview nothing of production, and production no default or local .env", async () => {
    const project = new Project(fixture.lab, "own").write({
      Dockerfile:
        'FROM busybox\nCOPY . /app\nSTOPSIGNAL SIGKILL\nCMD ["busybox", "httpd", "-f", "-p", "8000"]\n',
      "compose.yaml": `services: {web: {build: ., environment: {SALT: "\${SALT:-insecure}"}}}`,
      "compose.prod.yaml": `services: {web: {environment: {DATABASE_URL: "postgres://live.example/own"}, secrets: [key]}}
secrets: {key: {file: key.txt}}`,
      "key.txt": "live",
      ".env": "SALT=laptop",
      ".gitignore": ".env",
    });
    for (const args of [
      ["init", "-q"],
      ["add", "."],
    ])
      execFileSync("git", args, { cwd: project.dir });
    const hosts = ["--hostname", "own.internal", "--preview-domain", "own-preview.internal"];
    await project.ok("init", "--ci", "none", "--port", "8000", ...hosts);
    assert.match(await project.fails("up", "-e", "production"), /SALT.*see creel env set/);

    const up = ["up", "--preview", "a"];
    project.write({ "../own.env": "SALT=1\nDATABASE_URL=2\nKEY=3" });
    await project.ok("env", "set", "-e", "previews", "--from-file", "../own.env");
    await project.ok(...up);
    const script = "echo $SALT $DATABASE_URL $(cat /run/secrets/key); ls -A /app";
    const seen = await project.ok("stack", "exec", "--preview", "a", "web", "sh", "-c", script);
    assert.match(seen, /^1 2 3\n/);
    assert.doesNotMatch(seen, /^\.(env|git)$/m);

    project.write({ ".dockerignore": ".git" });
    assert.match(await project.fails(...up), /would contain \.env, which git ignores/);
    project.write({ ".dockerignore": ".git\n!.env" });
    const previews = (more: string) => ({
      "creel.yaml": `environments: {production: {stack: own, files: [compose.yaml, compose.prod.yaml]}}
previews: {stack: own-preview, files: [compose.yaml, compose.prod.yaml], host: "{name}.own-preview.internal", ${more}}`,
    });
    assert.match(
      await project.write(previews("")).fails(...up),
      /same secret as production, from \.\/key.txt/,
    );
    await project.write(previews("shared: [./key.txt]")).ok(...up, "--dry-run");

    project.write({
      ".gitignore": ".env\nlive.txt",
      "live.txt": "live",
      "compose.yaml": "services: {web: {build: .}}",
      "compose.prod.yaml": "secrets: {key: {file: live.txt}}",
      "creel.yaml": `environments: {production: {stack: own, files: [compose.yaml, compose.prod.yaml]}}
previews: {stack: own-preview, files: compose.yaml, host: "{name}.own-preview.internal"}`,
    });
    assert.match(await project.fails(...up), /would contain live\.txt, which belongs to production/);
    project.write({ "compose.yaml": 'services: {web: {image: busybox, volumes: ["./.env:/.env:ro"]}}' });
    assert.match(await project.fails(...up), /would get \.\/\.env, which git ignores, through a mount/);
    await project.ok("down", "--preview", "a");
  });
});

function isListening(host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(USERS_PORT, host, () => resolve(Boolean(socket.destroy())));
    socket.on("error", () => resolve(false));
  });
}
