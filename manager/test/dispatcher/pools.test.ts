import assert from "node:assert/strict";
import type { BackendChange } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { TaskListeners } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Backend, Balancer } from "@creel/shared/gen/engine/v1/network.ts";
import { policyOf } from "@creel/shared/policy";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { ServiceBackends, tasksOf } from "../../src/state/serving/backends.ts";
import { fullChange, type TaskRecord } from "../../src/state/store/mod.ts";
import { service } from "../stacks/cluster.ts";
import { ListeningCluster } from "../support/listening-cluster.ts";
import { aNetwork, putNetwork } from "../support/specs.ts";

type Options = NonNullable<Parameters<typeof service>[2]>;

/** Ports such as `8080:80` or `53:53/udp`. */
const publishing = (...ports: string[]): Options => ({
  endpoint: {
    ports: ports.map((text) => {
      const [published, target, protocol = "tcp"] = text.split(/[:/]/);
      return {
        publishedPort: Number(published),
        targetPort: Number(target),
        protocol,
        publishMode: "ingress",
      };
    }),
  },
});

/** Three replicas on a network. An image's name is the TCP ports that it opens; other images are not observed. */
class Web extends ListeningCluster {
  readonly endpoints = new Endpoints();

  constructor(image: string, options: Options) {
    super();
    this.apply(putNetwork(aNetwork("ingress", "ingress", true)), putNetwork(aNetwork("app", "app")));
    this.endpoints.apply(fullChange(0, this.now), this.view);
    this.onApply = (view, changes) => void this.endpoints.apply(changes, view);
    this.deploy(image, options);
  }

  /** An update stops for an hour after its first task. */
  deploy(image: string, options: Options): void {
    if (/^\d/.test(image)) this.listens.set(image, { open: image.split("-").map(Number) });
    const { spec } = service("web", image, {
      mode: { $case: "replicated", value: { replicas: 3 } },
      task: { networks: [{ target: "app" }] },
      update: { parallelism: 1, delay: 3_600e9, failureAction: "continue" },
      ...options,
    });
    const version = this.view.service("w")?.meta?.version;
    if (version) this.request("updateService", { id: "w", version, spec });
    else this.service("w", spec);
    this.run(20_000);
  }

  observe(...listeners: Partial<TaskListeners>[]): void {
    for (const task of this.live("w")) this.listen(task, listeners[task.slot - 1] ?? assert.fail());
  }

  balancer(network: string): Balancer {
    const all = this.endpoints.table(network)?.delta("a", undefined)?.set;
    return all?.find(({ id }) => id === "w") ?? assert.fail();
  }

  #taskOf({ address }: Backend): TaskRecord {
    const hasIt = (task: TaskRecord): boolean => task.attachments().some((each) => each.address === address);
    return this.live("w").find(hasIt) ?? assert.fail(address);
  }

  /** Where a node sends a published port: `IMAGE>TARGET` of each backend. An older node reads no pools. */
  published(port: number, node: "current" | "older" = "current"): string {
    const { ports, pools, backends } = this.balancer("ingress");
    const position = ports.findIndex(({ publishedPort }) => publishedPort === port);
    const pool = node === "older" ? undefined : pools.find(({ published }) => published.includes(position));
    const groups = pool?.groups ?? [{ backends, targetPorts: [ports[position]?.targetPort] }];
    const at = pool?.published.indexOf(position) ?? 0;
    const all = groups.flatMap(({ backends, targetPorts }) =>
      backends.map((each) => `${this.#taskOf(each).spec.container.image}>${targetPorts[at]}`),
    );
    return all.sort().join(" ");
  }

  /** The slots that get a TCP port of the virtual IP. */
  virtual(port: number, node: "current" | "older" = "current"): string {
    const { pools, backends } = this.balancer("app");
    const pool =
      pools.find(({ tcpPorts }) => tcpPorts.includes(port)) ??
      pools.find(({ tcpPorts }) => tcpPorts.length === 0);
    const chosen = pool && node === "current" ? pool.groups.flatMap((group) => group.backends) : backends;
    return chosen
      .map((each) => this.#taskOf(each).slot)
      .sort()
      .join(" ");
  }
}

describe("the backends of each port", () => {
  const [up, dead] = [{ open: [80] }, { stopped: [80] }];

  it("are one list while all replicas are alike, also with a port that is never opened", () => {
    const sim = new Web("80", publishing("8080:80", "8443:443", "53:53/udp"));
    assert.deepEqual([sim.balancer("ingress").pools, sim.balancer("app").pools], [[], []]);
    assert.equal(sim.published(8443), "80>443 80>443 80>443");
  });

  it("have the target of their own version", () => {
    const sim = new Web("80", publishing("8080:80"));
    sim.deploy("81", publishing("8080:81"));
    assert.equal(sim.published(8080), "80>80 80>80 81>81");
    assert.equal(sim.published(8080, "older"), "81>81");
    assert.deepEqual([sim.virtual(80).length, sim.virtual(81).length, sim.virtual(5432)], [3, 1, "1 2 3"]);
  });

  it("are the old tasks if the new version does not serve its target, also on an older node", () => {
    const sim = new Web("80", publishing("8080:80"));
    sim.deploy("82", publishing("8080:81"));
    for (const node of ["current", "older"] as const) assert.equal(sim.published(8080, node), "80>80 80>80");
  });

  it("have their own targets for UDP and without observation, even after further changes of the spec", () => {
    const sim = new Web("old", publishing("53:53/udp", "8080:80"));
    const next = publishing("53:5353/udp", "8080:81", "69:69/udp");
    sim.deploy("new", next);
    sim.deploy("new", { ...next, labels: { team: "a" } });
    assert.match(sim.published(53), /^new>5353 .*old>53$/);
    assert.match(sim.published(8080), /^new>81 .*old>80$/);
    assert.doesNotMatch(sim.published(69), /old/);
  });

  it("never return to a target that was changed without replacing them", () => {
    const sim = new Web("80-81", publishing("8080:81"));
    sim.deploy("80-81", publishing("8080:80"));
    assert.equal(sim.published(8080), "80-81>80 80-81>80 80-81>80");
    sim.deploy("80", publishing("8080:80"));
    assert.equal(sim.published(8080), "80-81>80 80-81>80 80>80");
  });

  it("include old tasks that serve a corrected target", () => {
    const sim = new Web("80", publishing("8080:3000"));
    sim.deploy("80-90", publishing("8080:80"));
    assert.equal(sim.published(8080), "80-90>80 80>80 80>80");
  });

  it("share the main port if one replica opens a second one", () => {
    const sim = new Web("80", {
      ...publishing("8080:80", "9090:90"),
      labels: { "creel.http.hosts": "shop.test", "creel.http.port": "80" },
    });
    sim.observe(up, { open: [80, 90] }, up);
    assert.deepEqual([sim.published(8080), sim.published(9090)], ["80>80 80>80 80>80", "80>90"]);
    assert.deepEqual(
      [80, 90, 5432].map((port) => sim.virtual(port)),
      ["1 2 3", "2", "1 2 3"],
    );
    assert.equal(sim.virtual(90, "older"), "2");
    assert.equal(tasksOf(new ServiceBackends(sim.view.service("w")!, sim.live("w")).ofRoutes()).length, 3);
  });

  it("leave out a replica only on the port that it has closed", () => {
    const sim = new Web("80", publishing());
    sim.observe({ ...dead, open: [81] }, up, dead);
    assert.deepEqual([sim.virtual(80), sim.virtual(81), sim.virtual(80, "older")], ["2", "1 2", "2"]);
    sim.observe(up, up, up);
    assert.deepEqual([sim.virtual(80), sim.balancer("app").pools], ["1 2 3", []]);
  });

  it("are listed once for a range of 2,000 ports", () => {
    const range = (target: number): Options =>
      publishing(...Array.from({ length: 2_000 }, (_, n) => `${10_000 + n}:${target + n}/udp`));
    const sim = new Web("old", range(10_000));
    const size = (): number => Balancer.encode(sim.balancer("ingress")).finish().length;
    const before = size();
    sim.deploy("new", range(20_000));
    assert.equal(sim.published(11_999), "new>21999 old>11999 old>11999");
    assert.equal(sim.balancer("ingress").pools.length, 1);
    assert.ok(size() < 2 * before, `${size()} bytes, from ${before}`);
  });
});

describe("the label creel.balance", () => {
  const labelled = (method: string): Options => ({
    ...publishing("8080:80"),
    labels: { "creel.balance": method },
  });

  it("reaches every network without replacing a task", () => {
    const sim = new Web("80", publishing("8080:80"));
    const tasks = sim.live("w").map(({ id }) => id);
    for (const [label, method] of [
      ["local", "local"],
      ["sticky", "sticky"],
      ["round-robin", undefined],
    ] as const) {
      sim.deploy("80", labelled(label));
      assert.deepEqual([sim.balancer("ingress").method, sim.balancer("app").method], [method, method]);
    }
    assert.deepEqual(
      sim.live("w").map(({ id }) => id),
      tasks,
    );
  });

  it("cannot combine two methods, and is reported without a virtual IP", () => {
    const sim = new Web("80", publishing("8080:80"));
    assert.throws(() => sim.deploy("80", labelled("sticky,local")), /creel\.balance must be .*round-robin/);
    const { issues } = policyOf({
      name: "web",
      labels: { "creel.balance": "sticky" },
      endpoint: { mode: "dnsrr", ports: [] },
    });
    assert.match(issues[0]?.text ?? "", /has no virtual IP .*creel\.balance has no effect/);
  });

  it("names sticky backends by their slots, also in changes of single backends", () => {
    const sim = new Web("80", labelled("sticky"));
    const table = sim.endpoints.table("ingress") ?? assert.fail();
    const [version, changes] = [table.version, [] as BackendChange[]];
    sim.fail(sim.live("w").find(({ slot }) => slot === 2)!.id);
    sim.run(20_000);
    assert.deepEqual(table.delta("a", version, changes)?.set, []);
    assert.deepEqual(
      changes.flatMap(({ set }) => set.map(({ replica }) => replica)),
      ["2"],
    );
  });
});
