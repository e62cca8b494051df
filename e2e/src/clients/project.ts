import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { requireStatus } from "../wait.ts";
import type { Result } from "./cli.ts";

/** A project folder with a compose file, visible only to the client. Runs `creel` in it. */
export class Project {
  readonly dir: string;
  /** The manager that commands are sent to; undefined to use the context. */
  node: string | undefined = "node1";
  /** The checkout whose client runs the commands. */
  installation: string = root;
  readonly #lab: Lab;

  /** `host`: a node that has the folder too. */
  constructor(lab: Lab, name: string, host?: string) {
    this.#lab = lab;
    this.dir = join(lab.dir, "projects", name);
    mkdirSync(this.dir, { recursive: true });
    // the hosts of a lab see this machine's files, unless something is mounted over them
    for (const node of lab.nodes.filter((each) => each.name !== host))
      lab.exec(node.name, ["mount", "-t", "tmpfs", "-o", "size=1m", "none", this.dir]);
  }

  /** Writes files by their paths in the folder. */
  write(files: Record<string, string | Buffer>): this {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(join(this.dir, name)), { recursive: true });
      writeFileSync(join(this.dir, name), content);
    }
    return this;
  }

  /** Starts a command; the caller must stop it. */
  start(...args: string[]): ChildProcess {
    const env = { ...process.env, DOCKER_CONFIG: join(this.#lab.dir, "projects", ".docker") };
    const host = this.node === undefined ? [] : ["-H", `unix://${this.#lab.socket(this.node)}`];
    return spawn(join(this.installation, "bin/creel"), [...host, ...args], {
      cwd: this.dir,
      env,
    });
  }

  async run(args: string[], input = ""): Promise<Result> {
    const child = this.start(...args);
    child.stdin!.on("error", () => {}).end(input);
    const exit = new Promise<number>((resolve) => child.on("close", (code) => resolve(code ?? 128)));
    const [stdout, stderr, code] = await Promise.all([text(child.stdout!), text(child.stderr!), exit]);
    return { stdout, stderr, code };
  }

  /** Runs a command that must succeed, and returns all that it has printed. */
  async ok(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(args);
    requireStatus(code, 0, `creel ${args.join(" ")}: ${stdout}${stderr}`);
    return (stdout + stderr).trimEnd();
  }

  /** Runs a command that must exit with code 1, and returns its stderr. */
  async fails(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(args);
    assert.equal(code, 1, `creel ${args.join(" ")}: ${stdout}${stderr}`);
    return stderr;
  }

  /** The output of a shell command in a service's task. */
  sh(service: string, script: string): Promise<string> {
    return this.ok("stack", "exec", service, "sh", "-c", script);
  }
}
