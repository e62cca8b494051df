import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { root } from "../../tools/src/root.ts";
import type { Result } from "../src/clients/cli.ts";
import { Project } from "../src/clients/project.ts";
import { takeOffline } from "../src/lab/offline.ts";
import type { StorageServer } from "../src/servers/storage-servers.ts";
import { LabDns } from "../src/sites/lab-dns.ts";
import { until } from "../src/wait.ts";
import type { Application, Checkout, Site } from "./application.ts";
import { Audience } from "./audience.ts";
import type { Invariant, LossWindow, Usage } from "./invariants.ts";
import { serversOn, usageOf } from "./machines.ts";
import type { Timeline } from "./timeline.ts";
import { Visitor } from "./visitor.ts";

export const PRODUCTION = "--environment=production";
const DNS_TTL_SECONDS = 10;
const COMMAND_TIMEOUT_MS = 1_200_000;

/** A violated invariant. An event throws it if it cannot continue. */
export class Violation extends Error {
  readonly invariant: Invariant;

  constructor(invariant: Invariant, message: string) {
    super(message);
    this.invariant = invariant;
  }
}

export interface Settings {
  app: Application;
  /** Replaces Creel's default probation. */
  probation?: string;
  /** Other tests share the CPU: deadlines are longer, and transient problems are not false alarms. */
  busyMachine?: boolean;
}

export interface CommandOptions {
  /** Runs it as CI's deployer instead of the admin. */
  ci?: boolean;
  input?: string;
  /** Kills the client once its output matches. */
  killAt?: RegExp;
  /** Leaves it out of the printed timeline. */
  quiet?: boolean;
}

/** What events act on: a cluster, the operator's checkout of one application, and its visitors. */
export class World {
  readonly lab: Lab;
  readonly app: Application;
  readonly settings: Settings;
  readonly timeline: Timeline;
  readonly repository: StorageServer | undefined;
  readonly audience: Audience;
  readonly production: Site;
  /** How long the site may take to recover, and `status` to clear. */
  readonly deadlineMs: number;
  /** The nodes that visitors and the operator avoid, as after a DNS change. */
  readonly avoided = new Set<string>();
  /** The versions of production's completed deployments, oldest first. */
  readonly deployed: number[] = [];
  readonly lossWindows: LossWindow[] = [];
  /** When the cluster was restored after the loss of all nodes. Nothing could send an alert before that. */
  restoredAt = 0;
  readonly usage: Usage[] = [];
  /** The violations of the current step. */
  readonly violations: Violation[] = [];
  /** The images that a registry would hold. Replacement machines get them too. */
  readonly images: Buffer[] = [];
  /** The addresses of production's name in the visitors' resolver, once they use DNS. */
  resolved: string[] = [];
  followsDns = false;
  #dns: { server: LabDns; lookups: NodeJS.Timeout } | undefined;
  #project: Project;
  #versions = 0;

  constructor(lab: Lab, settings: Settings, timeline: Timeline, repository?: StorageServer) {
    this.lab = lab;
    this.app = settings.app;
    this.settings = settings;
    this.timeline = timeline;
    this.repository = repository;
    this.deadlineMs = settings.busyMachine ? 600_000 : 150_000;
    this.audience = new Audience(this.app, settings.busyMachine);
    this.production = this.site(`${this.app.name}.internal`, PRODUCTION);
    this.#project = this.#isolateNodes();
  }

  /** The version that production should serve. */
  get version(): number {
    return this.deployed.at(-1) ?? 1;
  }

  /** One of the nodes that are in use. */
  node(index = 0): string {
    const nodes = this.lab.nodes.filter(({ name }) => !this.avoided.has(name));
    return nodes[index % nodes.length]?.name ?? "node1";
  }

  /** The address to which a visitor connects. With `followsDns`, it comes from DNS, regardless of `avoided`. */
  addressFor(visitor: number): string {
    return (
      (this.followsDns && this.resolved[visitor % this.resolved.length]) ||
      this.lab.node(this.node(visitor)).address
    );
  }

  /** Publishes production's name on a real name server. */
  async publishName(): Promise<void> {
    const { host } = new URL(this.production.origin);
    const server = this.#dns?.server ?? new LabDns(this.lab);
    const lookUp = async (): Promise<void> => {
      // a resolver serves its last response if it gets none
      this.resolved = (await server.resolve(host).catch(() => this.resolved)).sort();
    };
    this.#dns ??= { server, lookups: setInterval(lookUp, 250) };
    await (await server.start()).publish([host], DNS_TTL_SECONDS, this.node());
  }

  async stop(): Promise<void> {
    await this.audience.stop();
    clearInterval(this.#dns?.lookups);
    await this.#dns?.server.stop();
  }

  /** The nodes on which each of production's databases runs. */
  databases(): { service: string; volume: string; nodes: string[] }[] {
    return this.app.databases.map(({ service, volume: key, process }) => {
      const volume = `${this.app.name}_${key}`;
      return { service, volume, nodes: serversOn(this.lab, volume, process) };
    });
  }

  /** The application's first database. */
  database(): { service: string; volume: string; node: string } {
    const { service, volume, nodes } = this.databases()[0] ?? assert.fail("the application has no database");
    return { service, volume, node: nodes[0] ?? assert.fail(`no process of ${service} has ${volume}`) };
  }

  /** `target` is the flag that selects the environment or preview. */
  site(host: string, target: string): Site {
    const port = this.app.withoutStack?.port;
    const origin = port ? `http://${host}:${port}` : `https://${host}`;
    const address = (): string => this.lab.node(this.node()).address;
    return {
      origin,
      address,
      visitor: () => new Visitor(origin, address),
      exec: (service, ...command) => this.ok(["stack", "exec", target, service, ...command], { quiet: true }),
    };
  }

  report(invariant: Invariant, messages: string[]): void {
    for (const message of messages)
      if (!this.violations.some((each) => each.message === message))
        this.violations.push(new Violation(invariant, message));
  }

  /** Runs `creel` in the checkout. */
  async creel(args: string[], { ci, input, killAt, quiet }: CommandOptions = {}): Promise<Result> {
    const line = `  ${ci ? "ci" : ""}$ creel ${args.join(" ")}`;
    this.timeline[quiet ? "log" : "print"](line);
    this.#project.node = ci || args[0] === "-H" ? undefined : this.node();
    const child = this.#project.start(...(ci ? ["--context", "ci"] : []), ...args);
    const timer = setTimeout(() => child.kill("SIGKILL"), COMMAND_TIMEOUT_MS);
    const output = { stdout: "", stderr: "" };
    for (const stream of ["stdout", "stderr"] as const)
      child[stream]?.setEncoding("utf8").on("data", (text: string) => {
        output[stream] += text;
        if (!quiet || stream === "stderr") this.timeline.log(text);
        if (killAt?.test(output[stream])) child.kill("SIGKILL");
      });
    // A command may exit without reading its input.
    child.stdin?.on("error", () => {}).end(input);
    const [code] = await once(child, "close").finally(() => clearTimeout(timer));
    if (code !== 0 && !quiet) this.timeline.print(code === null ? "    killed" : `    exit code ${code}`);
    return { ...output, code: code ?? 128 };
  }

  /** Runs a command that must succeed, and returns its standard output. */
  async ok(args: string[], options?: CommandOptions): Promise<string> {
    const { code, stdout, stderr } = await this.creel(args, options);
    if (code === 0) return stdout.trimEnd();
    const cause = (stderr || stdout).trim().split("\n").slice(-12).join("\n");
    throw new Violation("exit codes", `creel ${args.join(" ")} exited with ${code}: ${cause}`);
  }

  /** Loads images on all nodes, in place of a registry. */
  async publish(images: Buffer[]): Promise<void> {
    for (const image of images) if (!this.images.some((each) => each.equals(image))) this.images.push(image);
    await Promise.all(this.lab.nodes.map(({ name }) => this.load(name, images)));
  }

  async load(node: string, images: Buffer[]): Promise<void> {
    for (const image of images)
      await this.lab.rest(node).call("POST", "/images/load", image, COMMAND_TIMEOUT_MS);
  }

  /** Replaces the checkout's content with a good release, by default a new one. */
  async checkOut(version = ++this.#versions): Promise<Checkout & { version: number }> {
    const { app } = this;
    const { dir } = this.#project;
    await this.publish((await app.releaseImages?.(version)) ?? []);
    for (const name of readdirSync(dir)) rmSync(join(dir, name), { recursive: true });
    cpSync(join(root, "deploy/examples", app.withoutStack?.example ?? app.name), dir, { recursive: true });
    const checkout: Checkout = {
      dir,
      write: (path, content) => void this.#project.write({ [path]: content }),
      replace(path, from, to) {
        const text = readFileSync(join(dir, path), "utf8");
        assert.ok(
          typeof from === "string" ? text.includes(from) : text.search(from) >= 0,
          `${path} lacks ${from}`,
        );
        checkout.write(path, text.replace(from, to));
      },
    };
    checkout.write("creel.yaml", projectFile(app));
    app.release(checkout, version);
    return { ...checkout, version };
  }

  /** The flags of `up` and `stack rollback` for an environment. */
  flags(target = PRODUCTION, probation = this.settings.probation): string[] {
    return probation ? [target, `--probation=${probation}`] : [target];
  }

  /** Runs a deployment command. Once it succeeds, `version` must be served. */
  async deploy(version: number, args = ["up", ...this.flags()], options?: CommandOptions): Promise<void> {
    this.audience.expected = undefined;
    await this.ok(args, options);
    this.deployed.push(version);
    this.expectVersion();
    this.usage.push(await usageOf(this.lab));
  }

  expectVersion(): void {
    this.audience.expected = this.app.shownVersion?.(this.version) ?? this.version;
  }

  /** Waits until all visitors are served. */
  async served(): Promise<void> {
    const now = Date.now();
    await until("visitors are served", async () => this.audience.isServedSince(now), this.deadlineMs).catch(
      () => {
        const stopped = this.databases().flatMap(({ service, nodes }) =>
          nodes.length ? [] : `${service} is not running`,
        );
        const error = this.audience.visits.findLast(({ error }) => error)?.error ?? "no response";
        throw new Violation("visitors", `the site stays down: ${[...stopped, error].join("; ")}`);
      },
    );
  }

  /** Starts nodes that are off. */
  async boot(...nodes: string[]): Promise<void> {
    this.timeline.print(`  power on ${nodes.join(", ")}`);
    await Promise.all(nodes.map((node) => this.lab.restart(node)));
    this.#project = this.#isolateNodes();
  }

  /** Puts a node back in use after an event has started it directly. */
  booted(node: string): void {
    this.#project = this.#isolateNodes();
    this.avoided.delete(node);
  }

  /** Cuts the nodes off from other networks, and hides the checkout from them. A reboot undoes both. */
  #isolateNodes(): Project {
    takeOffline(this.lab);
    return new Project(this.lab, this.app.name);
  }
}

function projectFile(app: Application): string {
  const { name, files } = app;
  const entry = (kind: Parameters<Application["variables"]>[0], stack: string, HOST: string): object => ({
    stack,
    files: [...files],
    variables: { ...app.variables(kind), HOST },
  });
  return stringify({
    environments: {
      production: entry("production", name, `${name}.internal`),
      staging: entry("staging", `${name}-staging`, `staging.${name}.internal`),
    },
    previews: {
      ...entry("previews", `${name}-preview`, "{host}"),
      host: `{name}.${name}.internal`,
      shared: app.sharedWithPreviews ?? [],
    },
  });
}
