import assert from "node:assert/strict";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Callers } from "../../../tools/src/callers.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { useDashboard } from "../../src/clients/dashboard.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { createSite, everywhere, prepareSites, settled } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

const IS_LONG = process.env.CREEL_TEST_LONG !== undefined;

interface Service {
  Version: { Index: number };
  Spec: { Labels: Record<string, string>; Mode: { Replicated?: { Replicas: number } } };
}
type ClusterStatus = { Problems: { Kind: string; Subject: { Name: string } }[] };
type UsageHistory = { Load?: Partial<Record<"Replicas" | "InFlight", (number | null)[]>> };

const inspect = (lab: Lab, name: string): Promise<Service> =>
  lab.rest("node1").get<Service>(`/services/${name}`);
const replicasOf = async (lab: Lab, name: string) =>
  (await inspect(lab, name)).Spec.Mode.Replicated?.Replicas;

async function reaches(lab: Lab, name: string, replicas: number): Promise<void> {
  await until(
    `${name} has ${replicas} replicas`,
    async () => (await replicasOf(lab, name)) === replicas,
    120_000,
    250,
  );
  await settled(lab, name);
}

async function hasProblem(lab: Lab, kind: string, name: string): Promise<boolean> {
  const { Problems } = await lab.rest("node1").get<ClusterStatus>("/creel/status");
  return Problems.some(({ Kind, Subject }) => Kind === kind && Subject.Name === name);
}

/** The stack `shop`, whose `worker` reports the number in a file. */
class Shop {
  readonly file: string;
  readonly #dir: string;

  constructor(lab: Lab) {
    this.#dir = join(lab.dir, "shop");
    this.file = join(this.#dir, "compose.yaml");
    mkdirSync(join(this.#dir, "www"), { recursive: true });
    this.report(0);
    this.release(1);
  }

  report(number: number): void {
    writeFileSync(join(this.#dir, "www/next"), `${number}\n`);
    renameSync(join(this.#dir, "www/next"), join(this.#dir, "www/queue"));
  }

  release(version: number): void {
    const worker = {
      image: "busybox",
      command: "busybox httpd -f -p 9090 -h /www",
      environment: { VERSION: `${version}` },
      // with a scaling rule, this does not make it a job
      restart: "no",
      stop_grace_period: "0s",
      volumes: [`${join(this.#dir, "www")}:/www:ro`],
      deploy: {
        replicas: 2,
        update_config: { parallelism: 0, monitor: "1ms" },
        rollback_config: { parallelism: 0, monitor: "1ms" },
        labels: {
          "creel.scale.max": 5,
          "creel.scale.metric": ":9090/queue",
          "creel.scale.metric.target": "100",
          "creel.scale.down-after": "1h",
        },
      },
    };
    writeFileSync(this.file, JSON.stringify({ version: "3.8", services: { worker } }));
  }

  get deploy(): string[] {
    return ["stack", "deploy", "--resolve-image", "never", "-c", this.file, "shop"];
  }
}

describe("services that scale by their load", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  before(async () => {
    await prepareSites(fixture.lab);
    await loadTestImages(fixture.lab);
  });

  /** Scales up and down by requests in flight. The site's program exits immediately on its stop signal. */
  async function followsRequests(lab: Lab): Promise<void> {
    const cli = creel(lab);
    await createSite(lab, "web", { hosts: "web.internal", https: "off" });
    const rule = ["--min", "1", "--max", "3", "--down-after", "5s"];
    assert.match(
      await cli.ok("service", "scale", "-d", "web", ...rule),
      /^web scales between 1 and 3 replicas, targeting 10 concurrent requests/,
    );
    await everywhere(lab, "http://web.internal/", 200);
    const callers = new Callers(
      lab.nodes.map(({ address }) => address),
      "http://web.internal/?wait=1500",
    );
    try {
      callers.setCount(60);
      await reaches(lab, "web", 3);
      assert.match(
        await cli.ok("why", "web"),
        /scaled from \d to 3: [\d.]+ requests in flight, at 10 for each replica/,
      );
      if (IS_LONG) await until("web is at its maximum", () => hasProblem(lab, "at-maximum", "web"));
      callers.setCount(6);
      await reaches(lab, "web", 1);
    } finally {
      await callers.stop();
    }
    assert.deepEqual(callers.failures, []);
    assert.equal(await hasProblem(lab, "at-maximum", "web"), false);
    const events = await docker(lab).ok(
      "events",
      "--since",
      "0",
      "--until",
      `${Date.now() / 1000}`,
      "--filter",
      "type=service",
    );
    assert.match(events, /cause=[\d.]+ requests in flight.*load\.requests=[\d.]+, name=web, replicas\.new=3/);
    const { Load } = await lab.rest("node1").get<UsageHistory>("/creel/stats/history?service=web");
    assert.ok(
      Load?.Replicas?.some((value) => Number(value) > 1) &&
        Load.InFlight?.some((value) => Number(value) > 10),
      JSON.stringify(Load),
    );
  }

  /** Scales up by a reported metric. The commands of both clients must then keep the replica count. */
  async function keepsItsNumber(lab: Lab): Promise<void> {
    const [cli, shop, name] = [creel(lab), new Shop(lab), "shop_worker"];
    await cli.ok(...shop.deploy, "--probation", "1s");
    const read = await inspect(lab, name);
    shop.report(400);
    await reaches(lab, name, 4);
    shop.report(0);

    const body = { ...read.Spec, Labels: { ...read.Spec.Labels, note: "read before it was scaled" } };
    await lab.rest("node1").post(`/services/${name}/update?version=${read.Version.Index}`, body);
    assert.equal(await replicasOf(lab, name), 4);
    shop.release(2);
    assert.match((await docker(lab).run(shop.deploy)).stderr, /shop_worker has 4 replicas, not 2/);
    await cli.ok("service", "rollback", name);
    await cli.ok(...shop.deploy, "--probation", "1s");
    assert.equal(await replicasOf(lab, name), 4);

    const set = await docker(lab).run(["service", "scale", "-d", `${name}=2`]);
    assert.match(set.stderr, /has a scaling rule, which continues from 2 and keeps it between 1 and 5/);
    assert.equal(await replicasOf(lab, name), 2);
    assert.match(
      (await cli.fails("service", "scale", `${name}=6`)).stderr,
      /its rule keeps it between 1 and 5/,
    );
    assert.match((await cli.fails("service", "scale", name, "--min", "6")).stderr, /above the maximum of 5/);
    await cli.ok("service", "scale", "-d", `${name}=6`, "--no-rule");
    assert.equal(await replicasOf(lab, name), 6);
    await cli.ok("service", "rm", name);
  }

  it("follow requests and reported numbers, lose no request, and keep their number in deployments", async () => {
    const results = await Promise.allSettled([followsRequests(fixture.lab), keepsItsNumber(fixture.lab)]);
    for (const result of results) if (result.status === "rejected") throw result.reason;
  });

  it("follow processor use, and tell of a number that is missing [long]", async () => {
    const { lab } = fixture;
    const cli = creel(lab);
    const create = ["service", "create", "--no-resolve-image", "--stop-grace-period", "0s", "--name"];
    await cli.ok(...create, "busy", "--limit-cpu", "0.05", "busybox", "sh", "-c", "while :; do :; done");
    await cli.ok("service", "scale", "busy", "--max", "2", "--cpu", "20%");
    await reaches(lab, "busy", 2);
    assert.match(
      await cli.ok("why", "busy"),
      /scaled from 1 to 2: .*cores in use, at 0\.01 for each replica/,
    );

    await cli.ok(
      "service",
      "scale",
      "busy",
      "--metric",
      ":9090/queue",
      "--metric-target",
      "5",
      "--down-after",
      "5s",
    );
    await until("the load is unknown", () => hasProblem(lab, "load-unknown", "busy"));
    assert.match((await cli.run(["status"])).stdout, /busy\.\d accepts no connections on port 9090/);
    await cli.ok("service", "scale", "busy", "--metric", "none");
    await until("the load is known", async () => !(await hasProblem(lab, "load-unknown", "busy")));
    await cli.ok("service", "rm", "busy");
  });
});

describe("the dashboard of a service that scales [long]", () => {
  const { fixture, now, view, shows, assertAccessible } = useDashboard();

  it("plots its replicas beside its load", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadTestImages(lab);
    const shop = new Shop(lab);
    await creel(lab).ok(...shop.deploy, "--probation", "1s");
    await view("services/shop_worker");
    const plotted = (title: string, value: string) =>
      now.page.locator("figure", { hasText: title }).getByText(value, { exact: true }).waitFor();
    await plotted("Ready replicas", "2");
    shop.report(350);
    await plotted("Ready replicas", "4");
    await plotted("Custom metric", "350");
    await shows(/was scaled from \d to 4: 350 reported by the service/);
    await assertAccessible();
  });
});
