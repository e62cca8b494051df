import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { creel, docker } from "../../src/clients/cli.ts";
import { type SteadyReport, steadyTraffic } from "../../src/clients/steady-traffic.ts";
import {
  killProgram,
  leader,
  nodeState,
  note,
  processIds,
  runningTasks,
  seconds,
} from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { activateNodes } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const PORT = 8080;
const REPLICAS = 6;
/** The load of each of the two clients. */
const LOAD = process.env.CREEL_TEST_LONG ? { rate: 250, standing: 100 } : { rate: 40, standing: 20 };
const SLOW_MS = 5000;
const ALL = ["node1", "node2", "node3"];

describe("requests to a service", () => {
  const fixture = useLab({ nodes: 3 });
  const on = (node = "node1") => docker(fixture.lab, node);
  const ready = (replicas: number) =>
    until(`${replicas} replicas`, async () => {
      const tasks = await runningTasks(fixture.lab, "node1", "web");
      return tasks.length === replicas;
    });
  const published = () => fixture.lab.nodes.map(({ address }) => `${address}:${PORT}`);
  let stopClients: (() => Promise<SteadyReport[]>) | undefined;

  /** Clients at the published port of all nodes, and in a container at the virtual address. */
  async function clients(options: {
    slowMs: number;
    timeoutMs: number;
  }): Promise<() => Promise<SteadyReport[]>> {
    const { lab } = fixture;
    const format = "{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}";
    const addresses = (await on().ok("service", "inspect", "--format", format, "web")).split(" ");
    const vip = addresses.find((address) => !address.startsWith("10.0.0."))!.split("/")[0]!;
    const node = "node1";
    const container = [...(await processIds(lab, node))].find(([name]) => name.startsWith("/client."))!;
    const inside = lab.command(node, ["nsenter", "-t", String(container[1]), "-n"]);
    const ends = [
      steadyTraffic({ ...LOAD, ...options, targets: published() }),
      steadyTraffic({ ...LOAD, ...options, targets: [`${vip}:${PORT}`] }, inside),
    ];
    stopClients = () => {
      stopClients = undefined;
      return Promise.all(ends.map((end) => end()));
    };
    return stopClients;
  }

  before(async () => {
    await loadTestImages(fixture.lab);
    const create = ["service", "create", "-q", "--network", "app"];
    await on().ok("network", "create", "-d", "overlay", "app");
    const replicas = ["--replicas", String(REPLICAS), "-p", `${PORT}:8080`];
    await on().ok(...create, "--name", "web", ...replicas, "--update-parallelism", "2", "whoami");
    await on().ok(...create, "--name", "client", "--mode", "global", "busybox", "sleep", "10000");
  });
  afterEach(async () => {
    await stopClients?.();
    await activateNodes(fixture.lab);
    await on().ok("service", "scale", "-d", `web=${REPLICAS}`);
    await ready(REPLICAS);
  });
  afterEach(() => audit(fixture.lab));

  it("names resolve to the virtual IP or the tasks, and creel why shows the route", async () => {
    const { lab } = fixture;
    const create = ["service", "create", "-q", "--replicas", "3", "--network", "name=app,alias=other"];
    await on().ok(...create, "--name", "turns", "--endpoint-mode", "dnsrr", "whoami");
    const client = (await processIds(lab, "node1")).keys().find((name) => name.startsWith("/client."))!;
    const resolve = async (name: string) => {
      const answer = await on().ok("exec", client.slice(1), "nslookup", name, "127.0.0.11");
      return [...answer.matchAll(/^Address(?: \d+)?: (10\.[\d.]+)/gm)].map(([, address]) => address!).sort();
    };
    const addresses = async (service: string) => {
      const tasks = await runningTasks(lab, "node1", service);
      const own = tasks.flatMap(({ NetworksAttachments }) =>
        NetworksAttachments.filter(({ Network }) => Network.Spec.Name === "app"),
      );
      return own.map(({ Addresses }) => Addresses[0]!.split("/")[0]!).sort();
    };
    const turns = await addresses("turns");
    assert.equal(turns.length, 3);
    for (const name of ["turns", "other", "tasks.turns"]) assert.deepEqual(await resolve(name), turns, name);
    const [vip, ...more] = await resolve("web");
    assert.deepEqual(more, []);
    const web = await addresses("web");
    assert.deepEqual([await resolve("tasks.web"), web.includes(vip!)], [web, false]);
    const [task] = await runningTasks(lab, "node1", "turns");
    const name = `turns.${task!.Slot}.${task!.ID}`;
    assert.deepEqual(await resolve(name), await resolve(name));
    assert.ok(turns.includes((await resolve(name))[0]!));

    interface Explanation {
      Summary: string;
      Causes: {
        Text: string;
        Endpoint: { Address: string; Interface: string; Counters: Record<string, number> };
      }[];
    }
    const why = async (of: string) =>
      JSON.parse(await creel(lab, "node2").ok("why", "endpoint", "--json", of)) as Explanation;
    const explained = await why(vip!);
    assert.match(explained.Summary, /^web on network app: 10\.[\d.]+ → 6 tasks$/);
    assert.deepEqual(explained.Causes.map(({ Endpoint }) => Endpoint.Address).sort(), web);
    const received = async () => (await why(turns[0]!)).Causes[0]!.Endpoint.Counters.rx_packets!;
    const before = await received();
    await on().ok("exec", client.slice(1), "wget", "-qO-", `http://${turns[0]}:8080/`);
    assert.ok((await received()) > before, "the kernel has counted the request");
    const said = await creel(lab).ok("why", "endpoint", "web");
    assert.match(said, /^web on network ingress: port 8080\/tcp of every node → 8080 → 6 tasks$/m);
    assert.match(
      said,
      /web\.1: app → 10\.[\d.]+ → node\d → eth\d: \d+ packets received, \d+ sent, 0 dropped$/m,
    );
    assert.match((await creel(lab).fails("why", "endpoint", "nobody")).stderr, /nobody/);

    const verbose = ["network", "inspect", "--verbose", "--format", "{{json .Services}}", "app"];
    const { turns: listed } = JSON.parse(await on().ok(...verbose));
    assert.deepEqual(listed.Tasks.map(({ EndpointIP }: { EndpointIP: string }) => EndpointIP).sort(), turns);
    for (const { Info } of listed.Tasks) assert.match(`${Info.Interface} ${Info.rx_packets}`, /^eth\d \d+$/);
    await on().ok("service", "rm", "turns");
  });

  it("none fails while tasks, nodes, managers and Creel's programs change", async () => {
    const { lab } = fixture;
    const stop = await clients({ slowMs: SLOW_MS, timeoutMs: 30_000 });
    const phases: [string, number][] = [];
    const phase = async (name: string, work: () => Promise<unknown>) => {
      phases.push([name, Date.now()]);
      await work();
    };
    await phase("scaled down", () => on().ok("service", "scale", "web=2"));
    await phase("scaled up", () => on().ok("service", "scale", `web=${REPLICAS}`));
    await phase("rolling update", () => on().ok("service", "update", "-q", "--env-add", "A=B", "web"));
    await phase("drained node", async () => {
      await on().ok("node", "update", "--availability", "drain", "node3");
      await until("node3 is empty", async () => (await processIds(lab, "node3")).size === 0);
      await ready(REPLICAS);
      await on().ok("node", "update", "--availability", "active", "node3");
    });
    await phase("leader killed", async () => {
      await killProgram(lab, (await leader(lab, "node1"))!, "creeld");
      await ready(REPLICAS);
    });
    for (const node of ALL) {
      await phase(`creeld and engine of ${node} killed`, async () => {
        await killProgram(lab, node, "creeld");
        await killProgram(lab, node, "engine");
        await ready(REPLICAS);
      });
    }
    await phase("end", () => delay(SLOW_MS));
    const reports = await stop();
    for (const { total, failures } of reports) {
      note(`${total} requests, ${failures.length} failed`);
      for (const { at, target, why } of failures.slice(0, 20)) {
        const [during, since] = phases.findLast(([, begun]) => begun <= at) ?? ["begin", at];
        note(`${during}, after ${seconds(at - since)}, ${target}: ${why}`);
      }
    }
    assert.deepEqual(
      reports.map(({ failures }) => failures.length),
      [0, 0],
    );
  });

  it("none fails two seconds after a node has fallen silent, nor when it answers again", async () => {
    const { lab } = fixture;
    const silent = "node2";
    // spreads the tasks, so that this node has some
    await on().ok("service", "update", "-q", "--force", "web");
    await ready(REPLICAS);
    const stop = await clients({ slowMs: 100, timeoutMs: 1000 });
    await delay(2000);
    const cut = Date.now();
    lab.cut(silent);
    let healed: number;
    try {
      // less than the time after which the managers mark it as down
      const said = await creel(lab).ok("why", "endpoint", "web");
      assert.match(said, /→ node2 → no counters: its node is not responding$/m);
      await delay(9000 - (Date.now() - cut));
    } finally {
      healed = Date.now();
      lab.heal(silent);
    }
    await nodeState(lab, "node1", silent, "ready");
    await ready(REPLICAS);
    await delay(2000);
    const reports = await stop();
    const { address } = lab.node(silent);
    for (const { total, failures } of reports) {
      const own = failures.filter(({ target }) => !target.startsWith(address));
      const last = Math.max(cut, ...own.map(({ at }) => at));
      note(`${own.length} of ${total} requests failed; the last began ${seconds(last - cut)} after the cut`);
      assert.ok(last < healed && last - cut < 2000, JSON.stringify(own.slice(-5)));
    }
  });
});
