import { spawn } from "node:child_process";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../tools/src/lab/lab.ts";
import type { Rest } from "../../tools/src/rest.ts";
import type { Bench, Run } from "./bench.ts";
import { BASE, baseImage } from "./build/bench.ts";
import { poll } from "./cluster.ts";
import { folder, startCreel } from "./creel.ts";
import { type Dockerd, startDockerd } from "./dockerd.ts";
import { type Measure, measure, median, timeOf } from "./measure.ts";
import { find } from "./peers.ts";
import { CREELD, cpuOf, memoryOf, processesOf } from "./processes.ts";
import { interleave, type Side } from "./rounds.ts";

const SLEEPERS = 500;
const AT_ONCE = 50;
/** Time for creeld to give back the memory of its work. */
const SETTLE_MS = 60_000;
const WATCH_MS = 30_000;
const TIMEOUT_MS = 60_000;
const PORT = 18_080;
/** It starts in a millisecond, so nothing else hides behind it. It answers with 404, which is an answer of its own. */
const SERVER = ["httpd", "-f", "-p"];
const ANSWER = 404;
const DAEMONS = new RegExp(`${CREELD.source}|creel-engine|creel-proxy`);

/** The status of an answer; undefined without one. */
async function statusOf(host: string, port: number, name = "site"): Promise<number | undefined> {
  const options = { host, port, agent: false, headers: { host: `${name}.internal` } };
  const request = get({ ...options, signal: AbortSignal.timeout(TIMEOUT_MS) });
  try {
    const [response] = (await once(request, "response")) as [IncomingMessage];
    return response.resume().statusCode;
  } catch {
    // it does not listen yet
    return undefined;
  }
}

async function firstAnswer(host: string): Promise<void> {
  for (const end = Date.now() + TIMEOUT_MS; (await statusOf(host, PORT)) !== ANSWER; await delay(1))
    if (Date.now() > end) throw new Error(`${host} does not answer`);
}

function createSleeper(rest: Rest, name: string): Promise<unknown> {
  return rest.post("/services/create", {
    Name: name,
    Labels: {
      "creel.http.hosts": `${name}.internal`,
      "creel.http.https": "off",
      "creel.http.port": `${PORT}`,
      "creel.scale.min": "0",
      "creel.scale.idle": "1s",
    },
    TaskTemplate: {
      ContainerSpec: { Image: BASE, Command: ["busybox", ...SERVER, `${PORT}`], StopSignal: "SIGKILL" },
      Networks: [{ Target: "sites" }],
    },
  });
}

function allAsleep(rest: Rest): Promise<true> {
  return poll("all services asleep", async () => {
    const services = await rest.get<{ ServiceStatus: { Asleep?: boolean } }[]>("/services?status=true");
    const isOver = services.every(({ ServiceStatus }) => ServiceStatus.Asleep);
    if (isOver && (await rest.get<unknown[]>("/tasks")).length === 0) return true;
    await delay(250);
    return undefined;
  });
}

function woken(lab: Lab): Side {
  return async () => {
    await allAsleep(lab.rest("node1"));
    // the node takes the network down
    await delay(1_000);
    return await timeOf(async () => {
      const status = await statusOf(lab.node("node2").address, 80);
      if (status !== ANSWER) throw new Error(`the request has got status ${status}`);
    });
  };
}

function alone(dir: string): Side {
  return async () => {
    const started = performance.now();
    const server = spawn("busybox", [...SERVER, `127.0.0.1:${PORT}`], { cwd: dir, stdio: "ignore" });
    try {
      await firstAnswer("127.0.0.1");
      return performance.now() - started;
    } finally {
      server.kill("SIGKILL");
      await once(server, "exit");
    }
  };
}

async function startedByDocker({ rest, host }: Dockerd): Promise<Side> {
  await rest.post("/images/load", await baseImage());
  const { Id } = await rest.post<{ Id: string }>("/containers/create", {
    Image: BASE,
    Cmd: ["busybox", ...SERVER, `${PORT}`],
    ExposedPorts: { [`${PORT}/tcp`]: {} },
    HostConfig: { PortBindings: { [`${PORT}/tcp`]: [{ HostPort: `${PORT}` }] } },
  });
  return async () => {
    const took = await timeOf(() =>
      rest.post(`/containers/${Id}/start`).then(() => firstAnswer(host.address)),
    );
    await rest.post(`/containers/${Id}/stop?t=0`);
    return took;
  };
}

/** Of each node's daemons: resident memory in MB, and processor time in percent of a core. */
async function idleCosts(lab: Lab): Promise<{ memory: number; cpu: number }[]> {
  const totals = (of: (pid: number) => number): number[] =>
    lab.nodes.map(({ pid }) =>
      processesOf(pid).reduce((sum, each) => sum + (DAEMONS.test(each.command) ? of(each.pid) : 0), 0),
    );
  await delay(SETTLE_MS);
  const before = totals(cpuOf);
  await delay(WATCH_MS);
  const memory = totals((pid) => memoryOf(pid).rss);
  return totals(cpuOf).map((used, i) => ({
    memory: memory[i] ?? 0,
    cpu: ((used - (before[i] ?? 0)) / (WATCH_MS / 1000)) * 100,
  }));
}

async function costOfSleepers(lab: Lab, log: Run["log"]): Promise<Measure[]> {
  const rest = lab.rest("node1");
  await allAsleep(rest);
  log(`${(SETTLE_MS + WATCH_MS) / 1000} s with one sleeping service`);
  const few = await idleCosts(lab);
  for (let count = 0; count < SLEEPERS; count += AT_ONCE) {
    log(`${count} of ${SLEEPERS} more sleep`);
    for (let i = 0; i < AT_ONCE; i++) await createSleeper(rest, `site-${count + i}`);
    await allAsleep(rest);
  }
  const many = await idleCosts(lab);
  return ["the leader", "a worker"].flatMap((node, i) => {
    const more = (of: "memory" | "cpu"): number[] => [
      Math.max(0, (many[i]?.[of] ?? 0) - (few[i]?.[of] ?? 0)),
    ];
    const name = `${SLEEPERS} sleeping services on ${node}`;
    log(`${node}: from ${few[i]?.memory.toFixed(0)} to ${many[i]?.memory.toFixed(0)} MB`);
    return [
      measure({ name, unit: "MB", better: "less" }, more("memory")),
      measure({ name, unit: "% of a core", better: "less" }, more("cpu")),
    ];
  });
}

/** A leader and a worker, with one service that may sleep. */
async function startSite(dir: string, cleanup: Run["cleanup"]): Promise<Lab> {
  const lab = await startCreel(join(dir, "c"), 2, 1, cleanup);
  for (const { name } of lab.nodes) await lab.rest(name).post("/images/load", await baseImage());
  await lab.rest("node1").post("/networks/create", { Name: "sites", Driver: "overlay" });
  await createSleeper(lab.rest("node1"), "site");
  return lab;
}

/** What sleeping services cost a node. */
export const sleepers: Bench = {
  peers: [],
  needs: [],
  rounds: 1,
  run: async ({ cleanup, log }) => await costOfSleepers(await startSite(folder(cleanup), cleanup), log),
};

/** From a request for a sleeping service to its answer. */
export const wake: Bench = {
  peers: ["dockerd", "containerd", "runc", "iptables"],
  needs: [],
  rounds: 15,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const lab = await startSite(dir, cleanup);
    const peer =
      find("dockerd") && find("containerd") ? await startDockerd(join(dir, "d"), cleanup) : undefined;
    const sides = { creel: woken(lab), alone: alone(dir), docker: peer && (await startedByDocker(peer)) };
    const times = await interleave(rounds, sides, 2);
    const own = median(times.alone);
    log(`a wake takes ${median(times.creel).toFixed(0)} ms, the program alone ${own.toFixed(0)} ms`);
    const time = (name: string) => ({ name, unit: "ms", better: "less" }) as const;
    const docker = peer && { name: "docker start and a request", samples: times.docker };
    return [
      measure(time("a request for a sleeping service, to its answer"), times.creel, docker),
      measure(
        time("the same, less what the program needs alone"),
        times.creel.map((ms) => ms - own),
        undefined,
        {
          of: "value",
          atMost: 100,
        },
      ),
    ];
  },
};
