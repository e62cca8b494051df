import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { Rest } from "../rest.ts";
import { native, root } from "../root.ts";
import { makePrivateDirectory, type Owner } from "./caller.ts";
import { processesInCgroup, removeCgroups, thawCgroups } from "./cgroups.ts";
import { type FileSystem, NodeDisk } from "./node-disk.ts";
import {
  hostProcesses,
  isUp,
  type LabNode,
  type LabProcess,
  type LabState,
  networkProcesses,
  readState,
  removeState,
  startTimeOf,
  writeState,
} from "./state.ts";
import { recordLab } from "./test-run.ts";

/** The kernel limits paths of UNIX sockets to 107 characters, and `/node200/creel.sock` is added to the folder. */
const MAX_DIR_LENGTH = 80;
/** The file system in memory that holds the hosts' exec roots, as /run does on a real machine. */
export const MEMORY_DIR = "/dev/shm";
const READY_MS = 60_000;
const NO_PROCESS: LabProcess = { pid: 0, startTime: "" };

export interface LabOptions {
  dir: string;
  nodes: number;
  managers: number;
  /** Join the hosts to one cluster. */
  join: boolean;
  /** Gives each host a disk of this size for its data root. */
  diskMegabytes?: number | undefined;
  /** The file system of those disks; ext4 by default. */
  fileSystem?: FileSystem;
  /** Additional flags for each creeld. */
  flags?: string[];
  /** The checkout or package whose creeld the hosts run; default: this one. */
  installation?: string;
  /** The user who may use the nodes' sockets, besides root. */
  owner?: Owner | undefined;
  /** Archives of images for node1. The other nodes copy them when they need them. */
  images?: Buffer[];
  /** Receives progress messages, one line each. */
  progress?: (line: string) => void;
}

/**
 * Simulated hosts, each with its own network, mount, UTS, IPC and PID namespaces and a real creeld and creel-engine, on
 * a bridge in a separate network namespace.
 */
export class Lab {
  readonly dir: string;
  #state: LabState;

  protected constructor(dir: string, state: LabState) {
    this.dir = dir;
    this.#state = state;
  }

  /** Opens the lab in a folder. */
  static open(dir: string): Lab {
    const path = resolve(dir);
    const state = readState(path);
    if (state === undefined)
      throw new Error(`there is no lab in ${path}: create one with \`tools/lab up --dir ${dir}\``);
    return new Lab(path, state);
  }

  /** Creates a lab. If a step fails, everything is removed again. */
  static async up(options: LabOptions): Promise<Lab> {
    const dir = resolve(options.dir);
    if (process.getuid?.() !== 0) throw new Error("a lab needs root, as it creates namespaces and a bridge");
    if (dir.length > MAX_DIR_LENGTH)
      throw new Error(
        `${dir} is too long for the paths of UNIX sockets: use at most ${MAX_DIR_LENGTH} characters`,
      );
    if (readState(dir) !== undefined)
      throw new Error(`there is already a lab in ${dir}: end it with \`tools/lab down --dir ${dir}\``);
    if (options.managers < 1 || options.managers > options.nodes) {
      throw new Error(`${options.managers} managers of ${options.nodes} nodes: choose 1 to ${options.nodes}`);
    }
    checkNeighbourTable(options.nodes);
    const id = randomBytes(3).toString("hex");
    recordLab(id, dir);
    const lab = new this(dir, { id, bridge: `lab-${id}`, network: NO_PROCESS, prefix: "", nodes: [] });
    try {
      await lab.#make(options);
    } catch (error) {
      await lab.down().catch(() => {});
      throw error;
    }
    return lab;
  }

  get nodes(): readonly LabNode[] {
    return this.#state.nodes;
  }

  node(name: string): LabNode {
    const node = this.#state.nodes.find((each) => each.name === name);
    if (node === undefined) {
      throw new Error(
        `no node ${name} in this lab: there are ${this.#state.nodes.map((each) => each.name).join(", ")}`,
      );
    }
    return node;
  }

  /** The REST socket of a node. */
  socket(name: string): string {
    return join(this.dir, name, "creel.sock");
  }

  rest(name: string): Rest {
    return new Rest(this.socket(name));
  }

  /** The bridge between the hosts; this machine's link to it has the same name. */
  get bridge(): string {
    return this.#state.bridge;
  }

  /** The parent cgroup of all containers of the lab. */
  get cgroup(): string {
    return `creel-lab-${this.#state.id}`;
  }

  /** The folder that holds all hosts' exec roots. */
  get execRoots(): string {
    return join(MEMORY_DIR, this.cgroup);
  }

  /** A node's exec root; `run` in the node's folder links to it. */
  execRoot(name: string): string {
    return join(this.execRoots, name);
  }

  /** The command that runs `command` on a node. */
  command(name: string, command: string[]): string[] {
    return [native("creel-lab"), "exec", String(this.#pid(name)), "--", ...command];
  }

  /**
   * The command that runs a local program, with this machine's files, in a node's network. It is killed with the
   * node.
   */
  commandBeside(name: string, command: string[]): string[] {
    return this.command(name, command);
  }

  /** Runs a command on a node. */
  exec(name: string, command: string[], input?: string): { code: number; stdout: string; stderr: string } {
    const [program, ...args] = this.command(name, command);
    const result = spawnSync(program!, args, {
      encoding: "utf8",
      input: input ?? "",
      maxBuffer: 64 << 20,
    });
    return { code: result.status ?? 1, stdout: result.stdout, stderr: result.stderr };
  }

  /** Runs a script on a node, and returns its output. Throws if one of its commands fails. */
  sh(name: string, script: string): string {
    const { code, stdout, stderr } = this.exec(name, ["sh", "-ec", script]);
    if (code !== 0) throw new Error(`${name}: ${script}: exit code ${code}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Like {@link exec}, with this process's terminal; returns the exit status. */
  execHere(name: string, command: string[]): number {
    const [program, ...args] = this.command(name, command);
    return spawnSync(program!, args, { stdio: "inherit" }).status ?? 1;
  }

  /** Simulates the loss of a node: kills all of its processes at once. */
  async kill(name: string): Promise<void> {
    const node = this.node(name);
    if (isUp(node)) process.kill(node.pid, "SIGKILL");
    for (let wait = 0; isUp(node); wait++) {
      if (wait > 500) throw new Error(`${name} (process ${node.pid}) does not exit`);
      if (wait % 50 === 10) thawCgroups(join(this.cgroup, name));
      await delay(20);
    }
    await killAll(() => processesInCgroup(join(this.cgroup, name)));
    // The port would disappear with its namespace, but later, and its name is needed now.
    this.#deletePort(node);
    // a machine has no cgroups after a restart
    await removeCgroups(join(this.cgroup, name));
  }

  /** The disk with a node's data root, in a lab with `diskMegabytes`. */
  disk(name: string): NodeDisk {
    return new NodeDisk(join(this.dir, name, "data"));
  }

  /** Like {@link kill}, and the node loses its page cache. Its disk stays unmounted until {@link restart}. */
  async cutPower(name: string): Promise<void> {
    const disk = this.disk(name);
    if (!disk.exists) throw new Error(`${name} has no disk of its own: create the lab with --disks`);
    // Disconnect first, so that other nodes do not see how its processes react to the disk errors.
    this.cut(name);
    disk.fail();
    await this.kill(name);
    await disk.unmount();
  }

  /** Starts a node that is off, without mounting its disk or waiting for its daemon. */
  powerOn(name: string): Promise<void> {
    return this.#start(this.node(name), []);
  }

  /** Restarts a node, and resolves when its daemon answers. */
  async restart(name: string): Promise<void> {
    await this.kill(name);
    if (this.disk(name).exists) this.disk(name).mount();
    await this.powerOn(name);
    await this.ready(name);
  }

  /** Replaces the `installation` that a node was created with. Takes effect when creeld next starts. */
  install(name: string, installation: string): void {
    const link = join(this.dir, name, "creeld");
    mkdirSync(join(this.dir, name), { recursive: true });
    rmSync(link, { force: true });
    symlinkSync(join(installation, "bin/creeld"), link);
  }

  /** Disconnects a node from the network; the node keeps running. */
  cut(name: string): void {
    this.#native(["port", "cut", this.network, this.node(name).port]);
  }

  heal(name: string): void {
    this.#native(["port", "heal", this.network, this.node(name).port, this.#state.bridge]);
  }

  /** The command that gives a node's link this round-trip time and bandwidth, until its stdin ends. */
  slowLinkCommand(name: string, roundTripMs: number, kbit: number): string[] {
    const port = [this.network, this.node(name).port, this.#state.bridge];
    return [native("creel-lab"), "port", "slow", ...port, String(roundTripMs), String(kbit)];
  }

  /** Resolves when the node's daemon answers. */
  async ready(name: string, within = READY_MS): Promise<void> {
    const rest = this.rest(name);
    const until = Date.now() + within;
    for (;;) {
      const error = await rest.call("GET", "/_ping", undefined, 2000).then(
        () => undefined,
        (e: Error) => e,
      );
      if (error === undefined) return;
      if (Date.now() > until) {
        throw new Error(
          `${name}: no answer within ${within / 1000} s (${error.message}); the end of its log:\n${this.logTail(name)}`,
        );
      }
      await delay(50);
    }
  }

  /** Stops the lab and removes everything, even after a crash. Safe to call twice. */
  async down(): Promise<void> {
    const errors: Error[] = [];
    const attempt = async (work: () => Promise<void> | void) => {
      try {
        await work();
      } catch (error) {
        errors.push(error as Error);
      }
    };
    for (const node of this.#state.nodes) await attempt(() => this.kill(node.name));
    // also kill processes that no state file lists, because their parent was killed before it recorded them
    await attempt(() => killAll(() => hostProcesses(this.#state.bridge)));
    await attempt(() => killAll(() => networkProcesses(this.#state.bridge)));
    await attempt(() => void this.#native(["network", "delete", this.#state.bridge]));
    await attempt(() => removeCgroups(this.cgroup));
    await attempt(() => removeTreeSync(this.execRoots));
    for (const node of this.#state.nodes) {
      if (this.disk(node.name).exists) await attempt(() => this.disk(node.name).unmount());
      await attempt(() => removeTreeSync(join(this.dir, node.name)));
    }
    if (errors.length > 0) throw new AggregateError(errors, errors.map((error) => error.message).join("; "));
    removeState(this.dir);
  }

  protected logTail(name: string): string {
    const file = join(this.dir, name, "creeld.log");
    return existsSync(file)
      ? readFileSync(file, "utf8").trimEnd().split("\n").slice(-10).join("\n")
      : "(no log)";
  }

  /** The id of the process that holds the lab's network namespace. */
  protected get network(): string {
    return String(this.#state.network.pid);
  }

  #deletePort(node: LabNode): void {
    if (isUp(this.#state.network)) this.#native(["port", "delete", this.network, node.port]);
  }

  async #make(options: LabOptions): Promise<void> {
    const report = options.progress ?? (() => {});
    if (options.owner) makePrivateDirectory(this.dir, options.owner);
    this.#makeNetwork();
    for (let i = 1; i <= options.nodes; i++) {
      const port = `lab-${this.#state.id}-${i}`;
      this.#state.nodes.push({
        name: `node${i}`,
        address: `${this.#state.prefix}.${10 + i}`,
        port,
        pid: 0,
        startTime: "",
      });
    }
    writeState(this.dir, this.#state);
    await this.startHosts(options);
    report(
      `${options.nodes} hosts run on bridge ${this.#state.bridge}: ${this.#state.nodes.map((node) => `${node.name} ${node.address}`).join(", ")}`,
    );
    if (options.join) await this.formCluster(options.managers, report);
    for (const image of options.images ?? []) await this.rest("node1").post("/images/load", image);
  }

  /** Creates the hosts on the lab's network, and waits for their daemons. */
  protected async startHosts(options: LabOptions): Promise<void> {
    const { owner } = options;
    for (const { name } of this.#state.nodes) {
      // The directory keeps the other members of the owner's group away from the socket.
      if (owner) makePrivateDirectory(join(this.dir, name), owner);
      if (options.diskMegabytes) this.disk(name).format(options.diskMegabytes, options.fileSystem).mount();
      if (options.installation) this.install(name, options.installation);
    }
    const flags = [...(owner ? ["--group", String(owner.gid)] : []), ...(options.flags ?? [])];
    await Promise.all(this.#state.nodes.map((node) => this.#start(node, flags)));
    await Promise.all(this.#state.nodes.map((node) => this.ready(node.name)));
  }

  /**
   * Chooses a /24 of 10.213.0.0/16 that no interface uses. If another lab takes it first, the kernel refuses the link's
   * name.
   */
  #makeNetwork(): void {
    const usedPrefixes = new Set(
      Object.values(networkInterfaces())
        .flat()
        .map((each) => each!.address.split(".").slice(0, 3).join(".")),
    );
    const first = Number.parseInt(this.#state.id.slice(0, 2), 16) % 250;
    for (let k = 0; k < 250; k++) {
      const prefix = `10.213.${(first + k) % 250}`;
      if (usedPrefixes.has(prefix)) continue;
      this.#state.prefix = prefix;
      writeState(this.dir, this.#state);
      const pid = Number(this.#native(["network", "add", this.#state.bridge, `${prefix}.1/24`]));
      this.#state.network = { pid, startTime: startTimeOf(pid) ?? "" };
      writeState(this.dir, this.#state);
      return;
    }
    throw new Error("all 250 networks for labs are in use: end some labs with `tools/lab down`");
  }

  async #start(node: LabNode, flags: string[]): Promise<void> {
    const home = join(this.dir, node.name);
    mkdirSync(home, { recursive: true });
    const flagsFile = join(home, "flags.json");
    const savedFlags =
      flags.length === 0 && existsSync(flagsFile)
        ? (JSON.parse(readFileSync(flagsFile, "utf8")) as string[])
        : flags;
    writeFileSync(flagsFile, JSON.stringify(savedFlags));
    const execRoot = this.execRoot(node.name);
    const run = join(home, "run");
    for (const path of [execRoot, run]) removeTreeSync(path);
    mkdirSync(execRoot, { recursive: true });
    symlinkSync(execRoot, run);
    const creeld = [
      existsSync(join(home, "creeld")) ? join(home, "creeld") : join(root, "bin/creeld"),
      ["--data-root", join(home, "data")],
      ["--exec-root", execRoot],
      ["--host", `unix://${this.socket(node.name)}`],
      ["--pidfile", join(home, "creeld.pid")],
      ["--cgroup-parent", `/${this.cgroup}/${node.name}`],
      ["--docker-socket", join(home, "docker.sock")],
      savedFlags,
    ].flat();
    const pid = this.#native([
      "host",
      ...["--name", node.name, "--network", this.network, "--bridge", this.#state.bridge],
      ...["--port", node.port],
      ...[
        "--address",
        `${node.address}/24`,
        "--gateway",
        `${this.#state.prefix}.1`,
        "--log",
        join(home, "creeld.log"),
      ],
      ...["--", "env", `STATE_DIRECTORY=${home}`, "CREEL_WATCHDOG=1"],
      ...creeld,
    ]);
    node.pid = Number(pid);
    node.startTime = startTimeOf(node.pid) ?? "";
    writeState(this.dir, this.#state);
  }

  /** Joins all nodes to a new cluster. The first ones become its managers. */
  async formCluster(managers: number, report: (line: string) => void = () => {}): Promise<void> {
    const [first, ...others] = this.#state.nodes;
    const rest = this.rest(first!.name);
    await rest.post("/swarm/init", { ListenAddr: "0.0.0.0:2377", AdvertiseAddr: `${first!.address}:2377` });
    const { JoinTokens } = await rest.get<{ JoinTokens: { Manager: string; Worker: string } }>("/swarm");
    report(`cluster created on ${first!.name}`);
    for (const [i, node] of others.entries()) {
      const manager = i + 1 < managers;
      await this.rest(node.name).post("/swarm/join", {
        ListenAddr: "0.0.0.0:2377",
        AdvertiseAddr: `${node.address}:2377`,
        RemoteAddrs: [`${first!.address}:2377`],
        JoinToken: manager ? JoinTokens.Manager : JoinTokens.Worker,
      });
      // The next join needs a quorum, which now includes this manager.
      if (manager) await this.#allReady(rest, this.nodes.slice(0, i + 2));
      report(`${node.name} joined as a ${manager ? "manager" : "worker"}`);
    }
    await this.#allReady(rest);
  }

  async #allReady(rest: Rest, joined = this.nodes): Promise<void> {
    type NodeView = { Status: { State: string }; Description: { Hostname: string } };
    const until = Date.now() + READY_MS;
    for (;;) {
      // On a busy machine, reads time out while a new manager starts.
      const missing = await rest.get<NodeView[]>("/nodes").then(
        (nodes) => {
          const ready = nodes
            .filter((node) => node.Status.State === "ready")
            .map((node) => node.Description.Hostname);
          return joined.map(({ name }) => name).filter((name) => !ready.includes(name));
        },
        (error: Error) => [error.message],
      );
      if (missing.length === 0) return;
      if (Date.now() > until)
        throw new Error(`nodes are not ready after ${READY_MS / 1000} s: ${missing.join(", ")}`);
      await delay(100);
    }
  }

  #pid(name: string): number {
    const node = this.node(name);
    if (!isUp(node))
      throw new Error(`${name} is down: start it with \`tools/lab restart --dir ${this.dir} ${name}\``);
    return node.pid;
  }

  #native(args: string[]): string {
    return execFileSync(native("creel-lab"), args, {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "pipe"],
    }).trim();
  }
}

/** All hosts share this machine's ARP table, and cannot enlarge it as a real node does. Each has an entry for every other. */
function checkNeighbourTable(nodes: number): void {
  const file = "/proc/sys/net/ipv4/neigh/default/gc_thresh3";
  if (existsSync(file) && Number(readFileSync(file, "utf8")) < 2 * nodes ** 2)
    throw new Error(
      `this machine's ARP table is too small for ${nodes} hosts: sysctl net.ipv4.neigh.default.gc_thresh3=131072`,
    );
}

/** Kills the processes that `find` returns until it returns none. */
export async function killAll(find: () => number[]): Promise<void> {
  for (let wait = 0; ; wait++) {
    const found = find();
    if (found.length === 0) return;
    if (wait > 250) throw new Error(`processes ${found.join(", ")} do not exit after SIGKILL`);
    for (const pid of found) killIfThere(pid);
    await delay(20);
  }
}

function killIfThere(pid: number): void {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
