import assert from "node:assert/strict";
import {
  TaskError,
  type TaskListeners,
  TaskState,
  TaskStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { awaitsPorts, type TaskRecord } from "../../src/state/store/mod.ts";
import { service } from "../stacks/cluster.ts";
import { ListeningCluster } from "../support/listening-cluster.ts";
import { aNetwork, putNetwork } from "../support/specs.ts";

type Listeners = Partial<TaskListeners>;
type Options = NonNullable<Parameters<typeof service>[2]>;

const [QUICK, LOCAL] = [{ open: [80] }, { loopback: [80] }];
const ROUTED: Options = {
  labels: { "com.docker.stack.namespace": "s", "creel.http.hosts": "shop.internal", "creel.http.port": "80" },
  endpoint: { ports: [] },
};

function release(version: number, options: Options): ReturnType<typeof service> {
  return service("web", "web", {
    ...(options.labels && { labels: options.labels }),
    mode: { $case: "replicated", value: { replicas: 1 } },
    endpoint: options.endpoint ?? {
      ports: [80, 81].map((targetPort) => ({
        publishedPort: 8000 + targetPort,
        targetPort,
        protocol: "tcp",
        publishMode: "ingress",
      })),
    },
    update: { parallelism: 1, order: "stop-first", ...options.update },
    container: { env: [`VERSION=${version}`], ...options.container },
  });
}

const HEALTH: Options = { container: { healthcheck: { test: ["CMD", "true"], startPeriodNanos: 30e9 } } };

const CASES: [what: string, old: Listeners, next: Listeners, seconds: number, options?: Options][] = [
  ["listens on localhost", QUICK, LOCAL, 45],
  ["listens on another port", QUICK, { open: [3000] }, 45],
  ["listens on localhost, with a longer monitor", QUICK, LOCAL, 60, { update: { monitor: 60_000 } }],
  ["listens on localhost, with a start period", QUICK, LOCAL, 75, HEALTH],
  ["has only an ephemeral port", QUICK, { open: [40_000] }, 300],
  ["has only its management port", { open: [80, 9090] }, { open: [9090] }, 300],
  ["does not listen yet", QUICK, {}, 300],
];

for (const command of ["service update", "up"])
  describe(`${command} of the only replica`, () => {
    for (const [what, old, next, seconds, options = {}] of CASES)
      it(`rolls back after ${seconds} s if it ${what}${command === "up" && seconds > 45 ? " [long]" : ""}`, () => {
        const sim = new ListeningCluster();
        sim.apply(putNetwork(aNetwork("ingress", "ingress", true)));
        const running = (): string =>
          [...sim.view.records()]
            .filter((task) => task.state === TaskState.TASK_STATE_RUNNING || awaitsPorts(task))
            .flatMap(({ spec }) => spec.container.env)
            .join();
        const deploy = (version: number, listeners: Listeners): void => {
          sim.listens.set("web", listeners);
          if (command === "up") sim.start([release(version, options)]);
          else sim.service("w", release(version, options).spec);
          for (let i = 0; i < 60 && running() !== `VERSION=${version}`; i++) sim.run(500);
        };
        deploy(1, old);
        sim.run(60_000, 2_000);
        deploy(2, next);
        sim.run(seconds * 1000 - 2_000, 2_000);
        assert.equal(running(), "VERSION=2");
        sim.listens.set("web", old);
        sim.run(7_000);
        assert.equal(running(), "VERSION=1");
      });

    for (const [node, listeners, seconds] of [
      ["reports its ports", LOCAL, 45],
      ["is older", undefined, 45],
    ] as const)
      it(`rolls back after ${seconds} s if it never responds on its route, and its node ${node}`, () => {
        const sim = new ListeningCluster();
        const deploy = (version: number): void => {
          if (command === "up") sim.start([release(version, ROUTED)]);
          else sim.service("w", release(version, ROUTED).spec);
        };
        const inState = (state: TaskState): TaskRecord | undefined =>
          [...sim.view.records()].find((task) => task.state === state);
        if (listeners) sim.listens.set("web", QUICK);
        deploy(1);
        sim.run(60_000, 2_000);
        deploy(2);
        for (let i = 0; i < 1_000 && !inState(TaskState.TASK_STATE_STARTING); i++) sim.run(20, 20);
        const task = inState(TaskState.TASK_STATE_STARTING)!;
        sim.stalled.add(task.id);
        const status = TaskStatus.fromPartial({
          ...task.toTask().status,
          err: "it listens elsewhere",
          errCode: TaskError.TASK_ERROR_LISTENS_ELSEWHERE,
          listeners,
        });
        sim.apply({
          kind: {
            $case: "statusBatch",
            value: { nodeId: task.nodeId, updates: [{ taskId: task.id, status }] },
          },
        });
        sim.run(seconds * 1000 - 2_000, 1_000);
        assert.equal(inState(TaskState.TASK_STATE_RUNNING), undefined);
        sim.run(7_000);
        assert.deepEqual(inState(TaskState.TASK_STATE_RUNNING)?.spec.container.env, ["VERSION=1"]);
      });
  });
