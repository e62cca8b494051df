import assert from "node:assert/strict";
import {
  type Service,
  type ServiceSpec,
  type TaskListeners,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { serviceHealth } from "../../src/diagnostics/status/services.ts";
import { serviceVerdicts } from "../../src/diagnostics/status/verdicts.ts";
import { whyService } from "../../src/diagnostics/why/service.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { backendTasks } from "../../src/orchestration/loops/lost-tasks.ts";
import { awaitsPorts, fullChange } from "../../src/state/store/mod.ts";
import { service } from "../stacks/cluster.ts";
import { ListeningCluster } from "../support/listening-cluster.ts";
import { aNetwork, putNetwork } from "../support/specs.ts";

type Options = Parameters<typeof service>[2];

const replicas = (count: number): Options => ({ mode: { $case: "replicated", value: { replicas: count } } });
const publishing = (...targets: string[]): Options => ({
  endpoint: {
    ports: targets.map((target, i) => ({
      publishedPort: 8080 + i,
      targetPort: Number.parseInt(target, 10),
      protocol: target.endsWith("udp") ? "udp" : "tcp",
      publishMode: "ingress",
    })),
  },
});
const INTERNAL: Options = { ...publishing(), task: { networks: [{ target: "app" }] } };
const ROLLS_BACK: Options = { update: { failureAction: "rollback" } };

class Web extends ListeningCluster {
  readonly #options: Options;

  constructor(options: Options = {}, image = "good") {
    super();
    this.#options = { ...replicas(3), ...publishing("80"), ...options };
    this.apply(putNetwork(aNetwork("ingress", "ingress", true)), putNetwork(aNetwork("app", "app")));
    this.listens
      .set("good", { open: [80] })
      .set("local", { loopback: [80] })
      .set("moved", { open: [81] })
      .set("silent", {});
    this.service("w", this.#spec(image));
    this.run(20_000);
  }

  get web(): Service {
    return this.view.service("w")!;
  }

  get facts() {
    return { view: this.view, now: this.now, sources: [] };
  }

  /** The state of the update, and the images that get connections. */
  get outcome(): string {
    const images = backendTasks(this.view, this.web).map(({ spec }) => spec.container.image);
    return `${this.web.updateStatus?.state}: ${images.join(" ")}`;
  }

  change(image: string, options?: Options, ms = 180_000): void {
    this.request("updateService", {
      id: "w",
      version: this.web.meta!.version,
      spec: this.#spec(image, options),
    });
    this.run(ms, 1_000);
  }

  #spec(image: string, options?: Options): ServiceSpec {
    return service("web", image, { ...this.#options, ...options }).spec;
  }
}

/** The first name of each balancer of a network, and its number of backends. */
function balancers(sim: ListeningCluster, network: string): string[] | undefined {
  const endpoints = new Endpoints();
  endpoints.apply(fullChange(0, sim.now), sim.view);
  const { set } = endpoints.table(network)?.delta("a", undefined) ?? {};
  return set?.map(({ names, backends, hold }) => `${names[0] ?? "ports"} ${hold ? "held" : backends.length}`);
}

describe("a service without a ready task", () => {
  const options = { ...INTERNAL, ...publishing("80"), update: { order: "stop-first" } };
  function starting(deploy: (sim: ListeningCluster) => unknown): ListeningCluster {
    const sim = new ListeningCluster();
    sim.apply(putNetwork(aNetwork("ingress", "ingress", true)), putNetwork(aNetwork("app", "app")));
    deploy(sim);
    const task = () => sim.tasks("web").find(({ state }) => state === TaskState.TASK_STATE_STARTING);
    while (!task()) sim.run(20, 20);
    sim.stalled.add(task()!.id);
    return sim;
  }

  it("of creel up lets other services reach its starting task, but no visitors", () => {
    const sim = starting((sim) => sim.start([service("web", "web:1", options)]));
    assert.deepEqual([balancers(sim, "app"), balancers(sim, "ingress")], [["s_web 1"], ["ports 0"]]);
  });

  it("holds connections instead while a replacement is awaited", () => {
    const sim = starting((sim) => {
      sim.up([service("web", "web:1", options)]);
      sim.start([service("web", "web:2", options)]);
    });
    assert.deepEqual(balancers(sim, "app"), ["s_web held"]);
    sim.run(60_000);
    sim.nodes("d");
    assert.deepEqual(balancers(sim, "app"), ["s_web 1"]);
  });

  it("has no backends if it is a Swarm service, or has members", () => {
    const plain = starting((sim) => sim.service("w", service("web", "web:1", options).spec));
    assert.deepEqual(balancers(plain, "app"), ["s_web 0"]);
    const task = { ...options.task, members: {} };
    const members = starting((sim) => sim.start([service("web", "web:1", { ...options, task })]));
    assert.equal(balancers(members, "app")?.[0], "s_web 0");
  });
});

describe("replicas that do not listen", () => {
  const [up, dead] = [{ open: [80] }, { stopped: [80] }];
  const cases: [string, Options, Partial<TaskListeners>[], backends: number, state: string][] = [
    ["one has stopped", {}, [dead, up, up], 2, "degraded"],
    ["all have stopped", {}, [dead, dead, dead], 3, "down"],
    ["one has only its metrics port left", {}, [{ ...dead, open: [9090] }, up, up], 2, "degraded"],
    ["one is slow to start", {}, [{}, up, up], 2, "starting"],
    ["the target port is wrong", publishing("3000"), [up, up, up], 3, "down"],
    ["a second port was never used", publishing("80", "443"), [up, up, up], 3, "running"],
    ["only UDP is used", publishing("53", "53/udp"), [{}, {}, {}], 3, "running"],
    ["one of an internal service has stopped", INTERNAL, [dead, up, up], 2, "degraded"],
    ["one of an internal service has a debugger", INTERNAL, [{ open: [80, 9229] }, up, up], 3, "running"],
    ["a client never listens", INTERNAL, [{}, {}, {}], 3, "running"],
    ["it is declared a worker", { labels: { "creel.role": "worker" } }, [dead, up, up], 3, "running"],
  ];
  for (const [what, options, listeners, backends, state] of cases)
    it(`${what}: ${backends} get connections, and the service is ${state}`, () => {
      const sim = new Web(options);
      for (const [i, task] of sim.live("w").entries()) sim.listen(task, listeners[i]!);
      assert.deepEqual(
        [backendTasks(sim.view, sim.web).length, serviceHealth(sim.facts, sim.web).state],
        [backends, state],
      );
    });

  it("leave the virtual IP, keep their DNS names, and come back", () => {
    const sim = new Web(INTERNAL);
    const endpoints = new Endpoints();
    endpoints.apply(fullChange(0, sim.now), sim.view);
    sim.onApply = (view, changes) => endpoints.apply(changes, view);
    const table = () =>
      endpoints
        .table("app")
        ?.delta("a", undefined)
        ?.set.map(({ names, backends }) => `${names[0]} ${backends.length}`);
    sim.listen(sim.live("w")[0]!, dead);
    assert.deepEqual(table(), ["s_web 2", "tasks.s_web 1"]);
    sim.listen(sim.live("w")[0]!, up);
    assert.deepEqual(table(), ["s_web 3"]);
  });

  it("keep their DNS names while they wait for their predecessors' ports", () => {
    const sim = new Web({ ...INTERNAL, update: { parallelism: 1 } });
    sim.change("silent", {}, 20_000);
    assert.deepEqual(balancers(sim, "app"), ["s_web 2", "tasks.s_web 1"]);
  });

  it("converge at their creation, with a warning that says where they listen", () => {
    const sim = new Web(publishing("3000"));
    const [verdict] = serviceVerdicts(sim.view, { serviceIds: ["w"], stack: "" }, sim.now);
    assert.deepEqual(
      [verdict?.State, verdict?.Warning],
      ["converged", "s_web.1 listens on port 80, but not on port 3000"],
    );
    assert.equal(whyService(sim.facts, sim.web).summary, "s_web: 3 of 3 tasks running, 3 not serving");
  });
});

describe("a service update and its ports", () => {
  const renumbered = {
    endpoint: {
      ports: [{ publishedPort: 9090, targetPort: 81, protocol: "tcp", publishMode: "ingress" } as const],
    },
  };
  const withData = {
    ...replicas(1),
    container: { mounts: [{ type: "volume", source: "data", target: "/data" }] },
  };
  const cases: [what: string, first: Options, image: string, next: Options, outcome: string][] = [
    ["to localhost", {}, "local", {}, "paused: good good"],
    ["to another port", {}, "moved", {}, "paused: good good"],
    ["start-first", { ...replicas(1), update: { order: "start-first" } }, "local", {}, "paused: good"],
    ["of the only replica", replicas(1), "local", {}, "rollback_completed: good"],
    [
      "of all replicas at once",
      { update: { parallelism: 0 } },
      "local",
      {},
      "rollback_completed: good good good",
    ],
    ["to localhost, with data", withData, "local", {}, "paused: "],
    ["to localhost, with data and a rollback on failure", withData, "local", ROLLS_BACK, "paused: "],
    ["of the target port alone, with data", withData, "good", publishing("81"), "paused: good"],
    ["with --force", {}, "local", { task: { forceUpdate: 1 } }, "completed: local local local"],
    [
      "that continues on failure",
      {},
      "local",
      { update: { failureAction: "continue" } },
      "completed: local local local",
    ],
    ["that moves the target port too", {}, "moved", publishing("81"), "completed: moved moved moved"],
    ["of the target port alone", {}, "good", publishing("81"), "rollback_completed: good good good"],
    ["of both port numbers", {}, "good", renumbered, "rollback_completed: good good good"],
    ["of both port numbers and the program", {}, "moved", renumbered, "completed: moved moved moved"],
    ["of a port that never worked", publishing("3000"), "silent", {}, "completed: silent silent silent"],
    ["on nodes that report nothing", {}, "other", {}, "completed: other other other"],
    ["of an internal service to localhost", INTERNAL, "local", {}, "completed: local local local"],
    ["of an internal service to another port", INTERNAL, "moved", {}, "completed: moved moved moved"],
  ];
  for (const [what, first, image, next, outcome] of cases)
    it(`${what} ends as ${outcome}`, () => {
      const sim = new Web(first);
      sim.change(image, next);
      assert.equal(sim.outcome, outcome);
    });

  for (const dead of [0, 1])
    for (const [what, image, options] of [
      ["a bad update", "local", {}],
      ["scaling down", "good", replicas(1)],
    ] as const)
      it(`${what} keeps the replica that serves if replica ${dead + 1} is dead`, () => {
        const sim = new Web(replicas(2));
        const tasks = sim.live("w");
        sim.listen(tasks[dead]!, { stopped: [80] });
        sim.change(image, options);
        assert.deepEqual(
          backendTasks(sim.view, sim.web).map(({ id }) => id),
          [tasks[1 - dead]!.id],
        );
      });

  it("waits five minutes for each slow starter, and so does the client", () => {
    const sim = new Web();
    const change = { since: sim.now, timeoutMs: 60_000, isRollback: false };
    sim.change("silent", {}, 280_000);
    assert.equal(sim.outcome, "updating: good good");
    assert.equal(
      serviceVerdicts(sim.view, { serviceIds: ["w"], stack: "", change }, sim.now)[0]?.State,
      "converging",
    );
    sim.listen(sim.view.recordsOfService("w").find(awaitsPorts)!, { open: [80] });
    sim.run(320_000, 2_000);
    assert.equal(sim.outcome, "paused: good silent");
  });

  it("accepts passive replicas if the old version had them", () => {
    const sim = new Web(replicas(2));
    sim.listen(sim.live("w")[0]!, {});
    sim.change("silent", {}, 30_000);
    sim.listen(sim.live("w")[0]!, { open: [80] });
    sim.run(10_000);
    assert.equal(sim.live("w").length, 2);
    assert.equal(sim.outcome, "completed: silent");
  });

  it("adds the first passive replica only with --force", () => {
    const addPassive = (forceUpdate: number): Web => {
      const sim = new Web(replicas(1));
      sim.change("silent", { ...replicas(2), task: { forceUpdate } }, 0);
      for (let round = 0; round < 60; round++) {
        const active = sim.live("w").find(({ slot }) => slot === 1);
        if (active) sim.listen(active, { open: [80] });
        sim.run(10_000, 1_000);
      }
      return sim;
    };
    assert.match(addPassive(0).web.updateStatus?.message ?? "", /To update anyway: --force/);
    assert.equal(addPassive(1).outcome, "completed: silent");
  });
});
