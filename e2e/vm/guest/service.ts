import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { cgroupOf, limits } from "./cgroup.ts";
import type { Check, Group, Item } from "./suite.ts";
import { api, docker, get, run, until } from "./tools.ts";

const PORT = 8080;

/** Names of the two replicas' containers, once both run. */
export async function replicas(): Promise<string[]> {
  return until("two replicas", async () => {
    const names = (await docker("ps", "--filter", "name=web.", "--format", "{{.Names}}"))
      .split("\n")
      .filter(Boolean);
    return names.length === 2 && names.sort();
  });
}

/** The hostnames of the replicas that answer on the published port. */
export async function answering(requests = 8): Promise<Set<string>> {
  const hosts = new Set<string>();
  for (let i = 0; i < requests; i++) {
    const answer = await get(`http://10.0.2.15:${PORT}/`);
    hosts.add(/^hostname:?\s*(\S+)/im.exec(answer)?.[1] ?? answer);
  }
  return hosts;
}

async function inCluster(): Promise<boolean> {
  const { Swarm } = await api<{ Swarm: { LocalNodeState: string } }>("GET", "/info");
  return Swarm.LocalNodeState !== "inactive";
}

async function ensureService(): Promise<void> {
  if (!(await inCluster())) {
    assert.match(await docker("swarm", "init", "--advertise-addr", "10.0.2.15"), /is now a manager/);
    const flags = ["--name", "web", "--replicas", "2", "--publish", `${PORT}:8080`];
    const resources = ["--limit-memory", "32m", "--limit-cpu", "0.5", "--limit-pids", "50"];
    await docker("service", "create", ...flags, ...resources, "whoami");
  }
  // After a restart of creeld, the replicas answer before the node accepts new tasks.
  await until("the node is ready", async () => {
    const [node] = await api<{ Status: { State: string } }[]>("GET", "/nodes");
    return node?.Status.State === "ready";
  });
  await until("both answer", async () => (await answering()).size === 2);
}

async function leaveCluster(): Promise<void> {
  await docker("swarm", "leave", "--force");
  await until("no containers", async () => (await docker("ps", "-aq")) === "");
}

/** The name of the group during which the guest publishes port 8080. */
export const SERVICE_GROUP = "in a cluster with a service";

/** Fixture: a single-node cluster with the service `web`, which has two replicas and a published port. */
export const withService = (items: Item[]): Group => ({
  name: SERVICE_GROUP,
  beforeEach: ensureService,
  async after() {
    if (await inCluster()) await leaveCluster();
  },
  items,
});

/** Services on a single node. */
export const serviceChecks: Check[] = [
  {
    name: "the node is ready, and both replicas answer on the published port",
    brief: true,
    async check() {
      await until("ready", async () => (await docker("node", "ls", "--format", "{{.Status}}")) === "Ready");
      await replicas();
      await until("both answer", async () => (await answering()).size === 2);
    },
  },
  {
    name: "a service's limits are in its tasks' cgroups",
    async check() {
      for (const name of await replicas()) {
        const { memory, cpu, pids } = limits(await cgroupOf(name));
        assert.deepEqual([memory, cpu, pids], ["33554432", "50000 100000", "50"]);
      }
    },
  },
  {
    name: "an encrypted network uses the kernel's WireGuard",
    async check() {
      await docker("network", "create", "-d", "overlay", "--opt", "encrypted", "private");
      try {
        await docker("service", "create", "--detach", "--name", "secret", "--network", "private", "whoami");
        await until(
          "its task runs",
          async () => (await docker("ps", "-q", "--filter", "name=secret.")) !== "",
        );
        assert.ok(existsSync("/sys/module/wireguard"), "the module is loaded");
        const found = await run("sh", "-c", "cat /proc/[0-9]*/comm");
        assert.ok(!found.stdout.includes("creel-tunnel"), "no process encrypts instead");
      } finally {
        await docker("service", "rm", "secret");
        await until("the network is removed", () => docker("network", "rm", "private"));
      }
    },
  },
];

/** Leaving the cluster. */
export const leaveCheck: Check = {
  name: "swarm leave removes all containers, cgroups and mounts, and no unit has failed",
  async check() {
    await leaveCluster();
    const below = readdirSync("/sys/fs/cgroup/creel", { withFileTypes: true });
    assert.deepEqual(
      below.filter((entry) => entry.isDirectory()).map((entry) => entry.name),
      [],
    );
    const mounts = readFileSync("/proc/self/mounts", "utf8");
    assert.doesNotMatch(mounts, /^overlay /m);
    const { stdout } = await run("systemctl", "--failed", "--plain", "--no-legend");
    assert.equal(stdout, "");
  },
};
