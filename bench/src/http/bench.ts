import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { whoamiImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { Bench } from "../bench.ts";
import { poll, runningTask } from "../cluster.ts";
import { folder, startCreel } from "../creel.ts";
import { type Measure, measure } from "../measure.ts";
import { memoryOf, processesOf } from "../processes.ts";
import { HOST, knows, memoryWith, PROTOCOLS, p99Of, rateOf } from "./clients.ts";
import { makeCertificate, type Side, startCaddy, startHaproxy } from "./others.ts";

const SITES = 1_000;
const CONNECTIONS = 10_000;

/** The others write no access log either. */
const labelsFor = (hosts: string[]) => ({ "creel.http.hosts": hosts.join(), "creel.http.log": "false" });

/** Creates the site on the first node, and returns the address and port of its task. */
async function createSite(lab: Lab): Promise<string> {
  const rest = lab.rest("node1");
  await rest.post("/images/load", await whoamiImage());
  const TaskTemplate = {
    ContainerSpec: { Image: "whoami" },
    Placement: { Constraints: ["node.hostname==node1"] },
  };
  await rest.post("/services/create", { Name: "site", Labels: labelsFor([HOST]), TaskTemplate });
  const { Status } = await runningTask(rest, "site");
  type Container = { NetworkSettings: { Networks: { bridge: { IPAddress: string } } } };
  const { NetworkSettings } = await rest.get<Container>(
    `/containers/${Status.ContainerStatus!.ContainerID}/json`,
  );
  await knows(lab.node("node1").address, HOST);
  return `${NetworkSettings.Networks.bridge.IPAddress}:8080`;
}

/** Milliseconds from the request to the moment when all nodes serve the last host. */
async function setHosts(lab: Lab, hosts: string[]): Promise<number> {
  const rest = lab.rest("node1");
  const { Version, Spec } = await rest.get<{ Version: { Index: number }; Spec: object }>("/services/site");
  const started = performance.now();
  await rest.post(`/services/site/update?version=${Version.Index}`, { ...Spec, Labels: labelsFor(hosts) });
  await Promise.all(lab.nodes.map(({ address }) => knows(address, hosts.at(-1)!)));
  return performance.now() - started;
}

/** Creel's proxy beside Caddy and HAProxy, all on one node and in front of the same task. */
export const http: Bench = {
  peers: ["caddy", "haproxy", "h2load"],
  needs: ["caddy", "haproxy", "h2load"],
  rounds: 5,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const lab = await startCreel(join(dir, "c"), 3, 1, cleanup);
    const { address, pid: init } = lab.node("node1");
    const task = await createSite(lab);
    const ours: Side = {
      name: "Creel",
      port: 443,
      pid: processesOf(init).find(({ command }) => /creel-proxy /.test(command))!.pid,
    };
    const certificate = makeCertificate(dir);
    const caddy = await startCaddy(lab, dir, certificate, task, [HOST], 9443);
    const haproxy = await startHaproxy(lab, dir, certificate, task);
    const beside = ({ name }: Side, samples: number[]) => ({ name, samples });
    /** The samples of each side, taken in turns. */
    async function sample(sides: Side[], take: (side: Side) => Promise<number>): Promise<number[][]> {
      const samples = sides.map((): number[] => []);
      for (let round = 0; round < rounds; round++)
        for (const [i, side] of sides.entries()) samples[i]!.push(await take(side));
      return samples;
    }

    const [idle, caddyIdle] = [ours, caddy].map(({ pid }) => [memoryOf(pid).rss]);
    const measures = [
      measure({ name: "idle, one site", unit: "MB", better: "less" }, idle!, beside(caddy, caddyIdle!)),
    ];
    for (const [protocol, options] of Object.entries(PROTOCOLS)) {
      log(`requests by ${protocol}`);
      const [own, ofCaddy, ofHaproxy] = await sample([ours, caddy, haproxy], (side) =>
        rateOf(address, side, options),
      );
      const what = {
        name: `${protocol} over TLS, for each core`,
        unit: "requests/s",
        better: "more",
      } as const;
      measures.push(
        measure(what, own!, beside(caddy, ofCaddy!), { of: "ratio", atLeast: 2 }),
        measure(what, own!, beside(haproxy, ofHaproxy!)),
      );
    }
    if (process.env.CREEL_BENCH_PART === "requests") return measures;

    log("latency");
    const [p99, caddyP99] = await sample([ours, caddy], (side) => p99Of(address, side, dir));
    measures.push(
      measure(
        { name: "p99 at 1,000 requests a second", unit: "ms", better: "less" },
        p99!,
        beside(caddy, caddyP99!),
      ),
    );

    log("changes");
    const changes: number[] = [];
    for (let i = 0; i < 2 * rounds; i++) changes.push(await setHosts(lab, [HOST, `new${i}.bench.internal`]));
    measures.push(measure({ name: "a new host reaches three nodes", unit: "ms", better: "less" }, changes));

    log(`${SITES} sites and ${CONNECTIONS} connections`);
    const hosts = Array.from({ length: SITES }, (_, i) => `site${i}.bench.internal`);
    await setHosts(lab, hosts);
    await poll("all sites have certificates", async () => {
      const routes = await lab.rest("node1").get<{ Certificate?: object }[]>("/creel/routes");
      return await delay(1_000, routes.every(({ Certificate }) => Certificate) || undefined);
    });
    // one address may not have so many connections
    await lab.rest("node1").post("/creel/routes/settings", { TrustedProxies: [`${address}/24`] });
    const full = await memoryWith(CONNECTIONS, address, ours);
    const caddyFull = await memoryWith(
      CONNECTIONS,
      address,
      await startCaddy(lab, dir, certificate, task, hosts, 9444),
    );
    const what = { name: "10,000 idle connections, 1,000 sites", unit: "MB", better: "less" } as const;
    return [...measures, measure(what, [full], beside(caddy, [caddyFull]))];
  },
};
