// Injects faults into a lab's machines, and observes them independently of Creel.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, globSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { processesInCgroup, unifiedHierarchy } from "../../tools/src/lab/cgroups.ts";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { Servers } from "../../tools/src/lab/servers/servers.ts";
import { isUp, startTimeOf } from "../../tools/src/lab/state.ts";
import { root } from "../../tools/src/root.ts";
import { cliOf } from "../src/clients/cli.ts";
import { pidOf } from "../src/faults/faults.ts";
import type { Repair } from "../src/faults/partial-faults.ts";
import { hostProcesses } from "../src/inspect/processes.ts";
import { until } from "../src/wait.ts";
import type { Usage } from "./invariants.ts";

export const dataRoot = (lab: Lab, node: string): string => join(lab.dir, node, "data");

function daemonPid(lab: Lab, node: string): number {
  const found = hostProcesses(lab, node).find(({ inside }) => inside === pidOf(lab, node, "creeld"));
  return found?.pid ?? assert.fail(`creeld is not running on ${node}`);
}

/**
 * Shuts a node down gracefully. On a host without systemd, it does what Creel's units would: it stops creeld, which
 * learns the reason from SIGPWR, and then the containers.
 */
export async function shutDown(
  lab: Lab,
  node: string,
  signal: "SIGPWR" | "SIGTERM" = "SIGPWR",
): Promise<void> {
  if (lab instanceof Servers) return await lab.powerOff(node);
  const daemon = daemonPid(lab, node);
  // The host's init would restart creeld.
  process.kill(lab.node(node).pid, "SIGSTOP");
  process.kill(daemon, signal);
  await until(`creeld exits on ${node}`, async () => startTimeOf(daemon) === undefined, 300_000);
  const [program = "", ...args] = lab.command(node, [
    join(root, "bin/creeld"),
    "--stop-containers",
    `--data-root=${dataRoot(lab, node)}`,
    `--exec-root=${lab.execRoot(node)}`,
    `--pidfile=${join(lab.dir, node, "creeld.pid")}`,
  ]);
  const { code, stderr } = await cliOf(program, {}).run(args, { timeout: 1_200_000 });
  assert.equal(code, 0, stderr);
  await lab.kill(node);
}

/** The time allowed for a thawed container to be killed: its shim checks the lease twice a second. */
const THAW_MS = 3_000;
/** Until when each node counts as frozen, by its cgroup. */
const frozenUntil = new Map<string, number>();

/** Stops or resumes all of a node's processes. Its kernel keeps accepting connections, which is harder on others than a paused VM. */
export function setFrozen(lab: Lab, node: string, isFrozen: boolean): void {
  const cgroup = join(lab.cgroup, node);
  frozenUntil.set(cgroup, isFrozen ? Infinity : Date.now() + THAW_MS);
  if (existsSync(join("/sys/fs/cgroup/freezer", cgroup)))
    writeFileSync(join("/sys/fs/cgroup/freezer", cgroup, "freezer.state"), isFrozen ? "FROZEN" : "THAWED");
  else writeFileSync(join(unifiedHierarchy()!, cgroup, "cgroup.freeze"), isFrozen ? "1" : "0");
  for (const { pid } of hostProcesses(lab, node)) {
    try {
      process.kill(pid, isFrozen ? "SIGSTOP" : "SIGCONT");
    } catch {
      // It has exited since it was listed, like a container whose lease has expired.
    }
  }
}

/** Delays every fsync of a node's creeld, and so of its Raft log. */
export const slowDisk = (lab: Lab, node: string, ms: number): Promise<Repair> =>
  injectIntoSyncs(lab, node, `delay_exit=${ms}ms`);

/** Makes every fsync of a node's creeld fail with an I/O error. */
export const failingDisk = (lab: Lab, node: string): Promise<Repair> =>
  injectIntoSyncs(lab, node, "error=EIO");

async function injectIntoSyncs(lab: Lab, node: string, fault: string): Promise<Repair> {
  const pid = daemonPid(lab, node);
  const calls = "fsync,fdatasync";
  const options = ["-f", "--detach-on=execve", `--trace=${calls}`, `--inject=${calls}:${fault}`];
  const strace = spawn("strace", [...options, "-p", String(pid)], { stdio: "ignore" });
  await once(strace, "spawn");
  const exited = once(strace, "exit");
  await until("strace attaches", async () => /^TracerPid:\s+[1-9]/m.test(procFile(pid, "status")));
  return async () => {
    strace.kill();
    await exited;
  };
}

const procFile = (pid: number | string, name: string): string => readIfThere(`/proc/${pid}/${name}`);

/** Empty if the file's process or cgroup is gone. */
function readIfThere(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

/** The processes of all containers, found by their cgroups. */
function containerProcesses(lab: Lab): { pid: number | string; node: string }[] {
  const CONTAINER = /[\da-f]{64}/;
  if (lab instanceof Servers)
    return lab.nodes.flatMap(({ name: node }) =>
      processesInCgroup(join(lab.cgroup, node))
        .filter((pid) => CONTAINER.test(/^0::.*/m.exec(procFile(pid, "cgroup"))?.[0] ?? ""))
        .map((pid) => ({ pid, node })),
    );
  // cgroup v1 has a folder for each controller.
  const cwd = join(existsSync("/sys/fs/cgroup/pids") ? "/sys/fs/cgroup/pids" : "/sys/fs/cgroup", lab.cgroup);
  return globSync("*/*", { cwd })
    .filter((cgroup) => CONTAINER.test(cgroup))
    .flatMap((cgroup) =>
      (readIfThere(join(cwd, cgroup, "cgroup.procs")).match(/\d+/g) ?? []).map((pid) => ({
        pid,
        node: dirname(cgroup),
      })),
    );
}

/** One node name for each container that mounts the volume and runs a matching process. */
export function serversOn(lab: Lab, volume: string, command: RegExp): string[] {
  const found = containerProcesses(lab)
    .filter(({ node }) => Date.now() > (frozenUntil.get(join(lab.cgroup, node)) ?? 0))
    .filter(({ pid }) => command.test(procFile(pid, "cmdline").replaceAll("\0", " ").trim()))
    .filter(({ pid }) => procFile(pid, "mountinfo").includes(`/volumes/${volume}/_data`));
  // In a second pass, so that a server and its successor are not both counted.
  const containers = new Map<string, string>();
  for (const { pid, node } of found) {
    try {
      containers.set(readlinkSync(`/proc/${pid}/ns/mnt`), node);
    } catch {
      // The process has exited.
    }
  }
  return [...containers.values()];
}

/** Creel's own resource usage on the running nodes, without the applications' volumes and processes. */
export async function usageOf(lab: Lab): Promise<Usage> {
  const size = async (...args: string[]): Promise<number> => {
    // du exits with 1 if a file disappears, but still prints the total.
    const { stdout, stderr } = await cliOf("du", {}).run(["-sxB1", ...args], { timeout: 600_000 });
    return Number(/^\d+/.exec(stdout)?.[0] ?? assert.fail(stderr));
  };
  const usage: Usage = { disk: 0, memory: 0, "Raft log": 0 };
  for (const { name } of lab.nodes.filter(isUp)) {
    const data = dataRoot(lab, name);
    const raft = join(data, "swarm/manager/raft");
    usage.disk += await size(`--exclude=${join(data, "volumes")}`, `--exclude=${raft}`, data);
    usage["Raft log"] += await size(raft);
    for (const { pid } of hostProcesses(lab, name))
      usage.memory += 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(procFile(pid, "status"))?.[1] ?? 0);
  }
  return usage;
}
