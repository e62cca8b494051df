import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { runningTasks } from "../faults/faults.ts";
import { balancerOf } from "./balancer.ts";

/** The resources that a node's daemon reports. */
interface DaemonState {
  running: Set<string>;
  all: Set<string>;
  networks: Set<string>;
  /** The number of network endpoints of running containers. */
  endpoints: number;
  /** The cluster's published ports, with their number of backends. */
  mesh: Map<string, number>;
}

interface Service {
  ID: string;
  Endpoint?: { Ports?: { PublishMode?: string; PublishedPort: number; Protocol: string }[] };
}

/** Published ports as a manager reports them. */
async function meshOf(lab: Lab): Promise<Map<string, number>> {
  const rest = lab.rest(lab.nodes[0]!.name);
  const mesh = new Map<string, number>();
  for (const { ID, Endpoint } of await rest.get<Service[]>("/services").catch(() => [])) {
    for (const port of Endpoint?.Ports ?? []) {
      if (port.PublishMode === "host") continue;
      const backends = (await runningTasks(lab, lab.nodes[0]!.name, ID)).length;
      const name = `${port.PublishedPort}/${port.Protocol}`;
      if (backends > 0) mesh.set(name, (mesh.get(name) ?? 0) + backends);
    }
  }
  return mesh;
}

interface Container {
  Id: string;
  State: string;
  NetworkSettings: { Networks: Record<string, unknown> };
}

async function fetchDaemonState(lab: Lab, node: string): Promise<DaemonState> {
  const rest = lab.rest(node);
  const containers = await rest.get<Container[]>("/containers/json?all=1");
  const running = containers.filter(({ State }) => ["running", "paused"].includes(State));
  const networks = await rest.get<{ Id: string }[]>("/networks");
  return {
    running: new Set(running.map(({ Id }) => Id)),
    all: new Set(containers.map(({ Id }) => Id)),
    networks: new Set(networks.map(({ Id }) => Id)),
    endpoints: running.flatMap(({ NetworkSettings: { Networks } }) => Object.keys(Networks)).length,
    mesh: await meshOf(lab),
  };
}

function names(dir: string): string[] {
  return existsSync(dir) ? readdirSync(dir) : [];
}

/** Whether the first part of a name is an id of the set, possibly shortened. */
function belongs(name: string, ids: ReadonlySet<string>): boolean {
  const id = name.split("-")[0];
  return ids.has(id) || [...ids].some((each) => each.startsWith(id) && id.length >= 12);
}

function hierarchies(): string[] {
  return readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" "))
    .filter(([, , type]) => type === "cgroup" || type === "cgroup2")
    .map(([, mount]) => mount!);
}

function cgroups(lab: Lab, node: string, { running }: DaemonState): string[] {
  return hierarchies()
    .flatMap((mount) => {
      const parent = join(mount, lab.cgroup, node);
      const dirs = existsSync(parent) ? readdirSync(parent, { withFileTypes: true }) : [];
      return dirs.filter((entry) => entry.isDirectory()).map((entry) => join(parent, entry.name));
    })
    .filter((path) => !belongs(path.split("/").at(-1)!, running))
    .map((path) => `cgroup ${path}`);
}

function mounts(lab: Lab, node: string, { running, all, networks }: DaemonState): string[] {
  const home = join(lab.dir, node);
  const roots = [home, lab.execRoot(node)];
  return readFileSync(`/proc/${lab.node(node).pid}/mountinfo`, "utf8")
    .split("\n")
    .map((line) => line.split(" ")[4] ?? "")
    .filter((path) => roots.some((root) => path.startsWith(`${root}/`)) && path !== join(home, "data"))
    .filter((path) => {
      const [kind, id] = path.split("/").slice(-2) as [string, string];
      if (kind === "overlays") return !networks.has(id);
      // the namespace of the tunnel between nodes, while there are encrypted networks
      if (kind === "tunnel") return networks.size === 0;
      if (kind === "netns") return !belongs(id, running);
      // secrets and configs of a container that has not started yet
      if (id === "files") return !belongs(kind, all);
      return !belongs(kind, running);
    })
    .map((path) => `mount ${path}`);
}

function processes(lab: Lab, node: string, { running }: DaemonState): string[] {
  const init = lab.node(node).pid;
  const namespace = readlinkSync(`/proc/${init}/ns/pid`);
  let shims = 0;
  const found: string[] = [];
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      if (readlinkSync(`/proc/${pid}/ns/pid`) !== namespace) continue;
      const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
      const [name, state] = [/\((.*)\)/.exec(stat)![1]!, /\) (.)/.exec(stat)![1]!];
      if (state === "Z") found.push(`zombie ${pid} (${name})`);
      else if (readFileSync(`/proc/${pid}/cmdline`, "utf8").startsWith("creel-shim")) shims++;
    } catch {
      // the process has exited
    }
  }
  // expect the zygote and a spare shim; a killed spare is only replaced when the next container starts
  if (![1, 2].includes(shims - running.size)) found.push(`${shims} shims for ${running.size} containers`);
  return found;
}

function interfaces(lab: Lab, node: string, { endpoints }: DaemonState): string[] {
  const lines = readFileSync(`/proc/${lab.node(node).pid}/net/dev`, "utf8").split("\n");
  const veths = lines.map((line) => line.split(":")[0].trim()).filter((name) => name.startsWith("cv"));
  return veths.length > endpoints ? [`interfaces ${veths.join(" ")}, for ${endpoints} endpoints`] : [];
}

/** Checks the rules of the routing mesh, if the nft command exists. */
function rules(lab: Lab, node: string, { mesh }: DaemonState): string[] {
  if (!existsSync("/usr/sbin/nft")) return [];
  const balancer = balancerOf(lab, node);
  const backends = [...mesh.values()].reduce((a, b) => a + b, 0);
  const [ports, slots] = [balancer.size, [...balancer.values()].flat().length];
  const found: string[] = [];
  if (ports !== mesh.size) found.push(`rules: ${ports} ports for ${mesh.size}`);
  if (slots !== backends) found.push(`rules: ${slots} backends for ${backends}`);
  return found;
}

const DRIVERS = ["overlay2", "btrfs", "vfs"];

type Folder = [path: string, belongs: (name: string) => boolean];

function files(lab: Lab, node: string, { running, all, networks }: DaemonState): string[] {
  const home = join(lab.dir, node);
  const folders: Folder[] = [
    ["run/containers", (name) => all.has(name)],
    ["data/containers", (name) => all.has(name)],
    ...DRIVERS.flatMap((driver): Folder[] => [
      [`data/${driver}/containers`, (name) => all.has(name)],
      [`data/${driver}/staging`, () => false],
    ]),
    ["data/content/ingest", () => false],
    ["run/streams", () => false],
    ["run/net/sandboxes", (name) => belongs(name, running)],
    ["run/net/overlays", (name) => networks.has(name)],
  ];
  return folders.flatMap(([dir, expected]) =>
    names(join(home, dir))
      .filter((name) => !expected(name))
      .map((name) => `file ${dir}/${name}`),
  );
}

/** Resources on a running host that its daemon does not know. */
export async function findLeaks(lab: Lab, node: string): Promise<string[]> {
  const state = await fetchDaemonState(lab, node);
  const found = [cgroups, mounts, processes, interfaces, rules, files].flatMap((check) =>
    check(lab, node, state),
  );
  return found.map((what) => `${node}: ${what}`);
}
