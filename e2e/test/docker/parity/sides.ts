// One interface to a project under Docker Compose and under Creel. Both are inspected with the same docker client.
import type { Lab } from "../../../../tools/src/lab/lab.ts";
import { shutDown } from "../../../acceptance/machines.ts";
import { type Cli, docker, type Result } from "../../../src/clients/cli.ts";
import { Project } from "../../../src/clients/project.ts";
import { takeOffline } from "../../../src/lab/offline.ts";
import type { NodeDockerd } from "../../../src/servers/dockerd.ts";
import { DEADLINE_MS, requireStatus, until } from "../../../src/wait.ts";

export const CREEL_NODE = "node1";
export const DOCKER_NODE = "node2";

/** A project on one engine, and what has been observed of it. */
export abstract class Side {
  readonly observed = new Map<string, string>();
  readonly lab: Lab;
  readonly name: string;
  abstract readonly node: string;
  abstract readonly docker: Cli;
  abstract readonly project: Project;

  constructor(lab: Lab, name: string) {
    this.lab = lab;
    this.name = name;
  }

  /** Runs a command of `docker compose` or `creel compose`. `up` returns once the project runs, and nothing prompts. */
  abstract run(...args: string[]): Promise<Result>;
  /** Stops the containers gracefully, and restarts the host. */
  abstract reboot(): Promise<void>;
  protected abstract labelsOf(service: string): string[];

  async ok(...args: string[]): Promise<void> {
    const { code, stdout, stderr } = await this.run(...args);
    requireStatus(code, 0, `compose ${args.join(" ")} on ${this.node}: ${stdout}${stderr}`);
  }

  /** The ids of the service's running containers. */
  async containers(service: string): Promise<string[]> {
    const filters = this.labelsOf(service).map((label) => `--filter=label=${label}`);
    return (await this.docker.ok("ps", "-q", "--filter=status=running", ...filters)).match(/\w+/g) ?? [];
  }

  /** Waits until the service has exactly one running container. */
  container(service: string): Promise<string> {
    return until(`${service} runs on ${this.node}`, async () => {
      const ids = await this.containers(service);
      return ids.length === 1 ? ids[0] : undefined;
    });
  }

  async sh(service: string, script: string): Promise<string> {
    return await this.docker.ok("exec", await this.container(service), "sh", "-c", script);
  }

  /** Records facts under keys such as `crash: db: host name`. */
  note(prefix: string, facts: Record<string, unknown>): void {
    for (const [name, value] of Object.entries(facts)) this.observed.set(`${prefix}: ${name}`, String(value));
  }
}

/** The reference. */
export class ComposeSide extends Side {
  readonly node = DOCKER_NODE;
  readonly docker: Cli;
  readonly project: Project;
  readonly #dockerd: NodeDockerd;

  constructor(lab: Lab, name: string, dockerd: NodeDockerd) {
    super(lab, name);
    this.#dockerd = dockerd;
    this.docker = dockerd.cli;
    this.project = new Project(lab, `docker/${name}`, DOCKER_NODE);
  }

  run(...args: string[]): Promise<Result> {
    if (args[0] === "up") args.push("-d");
    return this.docker.run(["compose", "--project-directory", this.project.dir, ...args], {
      timeout: DEADLINE_MS,
    });
  }

  async reboot(): Promise<void> {
    await this.#dockerd.stop();
    await this.lab.restart(this.node);
    takeOffline(this.lab, [this.node]);
    await this.#dockerd.start();
  }

  protected labelsOf(service: string): string[] {
    return [`com.docker.compose.project=${this.name}`, `com.docker.compose.service=${service}`];
  }
}

/** Like Compose, its client runs on the server, except for the project `laptop`. */
export class CreelSide extends Side {
  readonly node = CREEL_NODE;
  readonly docker: Cli = docker(this.lab, CREEL_NODE);
  readonly project: Project = new Project(
    this.lab,
    `creel/${this.name}`,
    this.name === "laptop" ? undefined : CREEL_NODE,
  );

  run(...args: string[]): Promise<Result> {
    return this.project.run(["compose", ...args, ...(args.includes("-v") ? ["--force"] : [])]);
  }

  async reboot(): Promise<void> {
    await shutDown(this.lab, this.node);
    await this.lab.restart(this.node);
    takeOffline(this.lab, [this.node]);
  }

  protected labelsOf(service: string): string[] {
    return [`com.docker.swarm.service.name=${this.name}_${service}`];
  }
}
