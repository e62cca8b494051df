// Runs the shell steps of the workflows that `creel init` writes. It stands in for the hosted runners, and evaluates no conditions.
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { parse } from "yaml";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";

export type Ci = "github" | "gitlab";
type Variables = Record<string, string>;

const HOSTILE_BRANCH = "--x\";$(exit 9)`false`'";

/** The CI of one project. */
export class CiRunner {
  /** On GitHub: the conclusions of the project's test workflow, one for each poll. The last one repeats. */
  testResults: (string | null)[] = ["success"];
  readonly #ci: Ci;
  readonly #dir: string;
  readonly #home: string;
  readonly #socket: string;
  /** CI's secrets and variables. */
  readonly #stored: Variables;

  constructor(ci: Ci, lab: Lab, dir: string, node = "node1") {
    this.#ci = ci;
    this.#dir = dir;
    this.#home = join(lab.dir, "ci");
    this.#socket = lab.socket(node);
    // a stand-in for the client's package, which is slow to build
    const client = join(this.#home, "client");
    mkdirSync(client, { recursive: true });
    writeFileSync(
      join(client, "package.json"),
      '{"name": "creel-client", "version": "0.0.0", "bin": {"creel": "creel"}}',
    );
    writeFileSync(join(client, "creel"), `#!/bin/sh\nexec "${root}/bin/creel" "$@"\n`, { mode: 0o755 });
    this.#stored = { CREEL_CLIENT: client };
  }

  /** Runs a line that `creel init` has printed for the admin. */
  asAdmin(line: string): Promise<string> {
    return this.#bash(line, {
      CREEL_HOST: `unix://${this.#socket}`,
      PATH: `${root}/bin:${process.env.PATH}`,
    });
  }

  /**
   * Creates the deployer users that the output of `creel init` asks for, and stores their secrets. Returns their
   * names.
   */
  async addDeployers(told: string): Promise<string[]> {
    const steps = [...told.matchAll(/ as (CREEL_\w+),.*\n +(creel user add (\S+).*)/g)];
    for (const [, secret = "", line = ""] of steps) {
      this.#stored[secret] = await this.asAdmin(line);
      assert.match(this.#stored[secret], /^[\w+/=]{8,9999}$/);
    }
    return steps.map(([, , , name = ""]) => name);
  }

  /** Commits the whole folder. Returns the commit as the history shows it. */
  commit(subject: string): string {
    const git = (...args: string[]): string =>
      execFileSync("git", ["-c", "user.name=CI", "-c", "user.email=ci@example.com", ...args], {
        cwd: this.#dir,
        encoding: "utf8",
      });
    git("init", "-q");
    git("add", ".");
    git("commit", "-qm", subject);
    return `${git("rev-parse", "HEAD").slice(0, 7)} ${subject}`;
  }

  /** Runs a job after its dependencies. Returns the output in which a preview job reports its address. */
  run(job: "deploy" | "preview" | "remove-preview"): Promise<string> {
    return this.#ci === "github" ? this.#github(job) : this.#gitlab(job);
  }

  async #github(job: string): Promise<string> {
    const { needs, steps } = parse(this.#read(".github/workflows/creel.yml")).jobs[job];
    if (needs) await this.#github(needs);
    await using api = createServer((_, response) => response.end(this.#workflowRuns()));
    await once(api.listen(0, "127.0.0.1"), "listening");
    const given = {
      GITHUB_API_URL: `http://127.0.0.1:${(api.address() as AddressInfo).port}`,
      GITHUB_RUN_ID: "1",
      GITHUB_OUTPUT: join(this.#home, "output"),
      GITHUB_HEAD_REF: HOSTILE_BRANCH,
    };
    const values: Variables = { ...this.#stored, number: "12", token: "token" };
    writeFileSync(given.GITHUB_OUTPUT, "");
    for (const { run, env = {} } of steps as { run?: string; env?: Variables }[]) {
      const filled = Object.entries(env).map(([name, text]) => [
        name,
        text.replace(/\$\{\{ [\w.]+\.(\w+) \}\}/, (_, last: string) => values[last] ?? assert.fail(last)),
      ]);
      if (run) await this.#bash(run, { ...given, ...Object.fromEntries(filled) });
    }
    return readFileSync(given.GITHUB_OUTPUT, "utf8");
  }

  #workflowRuns(): string {
    const test = this.testResults.length > 1 ? this.testResults.shift() : this.testResults[0];
    const runs = Object.entries({ creel: null, "creel-blog": null, test }).map(([name, conclusion], i) => ({
      id: i + 1,
      path: `.github/workflows/${name}.yml`,
      status: conclusion ? "completed" : "in_progress",
      conclusion,
    }));
    return JSON.stringify({ workflow_runs: runs });
  }

  async #gitlab(job: string): Promise<string> {
    const jobs = parse(this.#read(".gitlab-ci.yml"));
    const { script, variables, artifacts } =
      jobs[Object.keys(jobs).find((name) => name.startsWith(`${job}-`)) ?? job];
    await this.#bash(script.join("\n"), {
      ...this.#stored,
      PREVIEW: variables?.PREVIEW.replace("$CI_MERGE_REQUEST_IID", "12") ?? "",
      CI_PROJECT_DIR: this.#dir,
      CI_COMMIT_REF_NAME: HOSTILE_BRANCH,
    });
    return artifacts ? this.#read(artifacts.reports.dotenv) : "";
  }

  #read(path: string): string {
    return readFileSync(join(this.#dir, path), "utf8");
  }

  async #bash(script: string, variables: Variables): Promise<string> {
    const env = {
      PATH: `${this.#home}/npm/bin:${dirname(process.execPath)}:${process.env.PATH}`,
      HOME: this.#home,
      npm_config_prefix: `${this.#home}/npm`,
      npm_config_offline: "true",
      npm_config_update_notifier: "false",
      ...variables,
    };
    const options = { cwd: this.#dir, env, timeout: 1_800_000 };
    return (await promisify(execFile)("bash", ["-e", "-c", script], options)).stdout;
  }
}
