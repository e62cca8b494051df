import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { type Cli, cliFor } from "../clients/cli.ts";
import { requireStatus, until } from "../wait.ts";
import { dockerPlugins } from "./docker-plugins.ts";
import { docker26 } from "./docker26.ts";

const COMMAND_MS = 900_000;

/** A real dockerd on a lab node, alongside its creeld. It is killed with the node. */
export class NodeDockerd {
  readonly socket: string;
  readonly cli: Cli;
  readonly #lab: Lab;
  readonly #node: string;
  #exited: Promise<unknown> | undefined;

  /** `env`: the variables of its client, for compose files. */
  constructor(lab: Lab, node = "node1", env: Record<string, string> = {}) {
    this.#lab = lab;
    this.#node = node;
    this.socket = this.#at("docker.sock");
    this.cli = cliFor("docker", this.socket, { DOCKER_CONFIG: dockerPlugins(), ...env });
  }

  async start(...images: Buffer[]): Promise<this> {
    const { dockerd, path } = docker26(console.error);
    const [program = "", ...args] = this.#lab.command(this.#node, [
      ...[
        "env",
        `PATH=${path}`,
        dockerd,
        `--host=unix://${this.socket}`,
        `--pidfile=${this.#at("docker.pid")}`,
      ],
      ...[
        `--data-root=${this.#at("docker")}`,
        `--exec-root=${join(this.#lab.execRoot(this.#node), "docker")}`,
      ],
      `--cgroup-parent=/${this.#lab.cgroup}/${this.#node}`,
    ]);
    const log = openSync(this.#at("dockerd.log"), "a");
    this.#exited = once(spawn(program, args, { stdio: ["ignore", log, log] }), "exit");
    closeSync(log);
    await until("dockerd answers", () => this.ok("version"), COMMAND_MS, 500);
    for (const input of images)
      requireStatus((await this.cli.run(["load"], { input, timeout: COMMAND_MS })).code, 0, "docker load");
    return this;
  }

  async stop(): Promise<void> {
    this.#lab.exec(this.#node, ["sh", "-c", `kill $(cat ${this.#at("docker.pid")})`]);
    await this.#exited;
  }

  /** Runs `docker`, which has to succeed. */
  async ok(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.cli.run(args, { timeout: COMMAND_MS });
    requireStatus(code, 0, `docker ${args.join(" ")}: ${stderr}`);
    return stdout.trimEnd();
  }

  #at(name: string): string {
    return join(this.#lab.dir, this.#node, name);
  }
}
