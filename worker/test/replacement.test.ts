import assert from "node:assert/strict";
import { createLogger } from "@creel/shared";
import {
  type DeepPartial,
  NodeDescription,
  Task,
  type TaskListeners,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ContainerState } from "@creel/shared/gen/engine/v1/container.ts";
import type { ClientActivity } from "../src/dependencies.ts";
import { SecretsAndConfigs } from "../src/tasks/secrets-and-configs.ts";
import { Tasks } from "../src/tasks/tasks.ts";
import { SimulatedEngine } from "./simulated-engine.ts";
import { steppedClock } from "./stepped-clock.ts";

const {
  TASK_STATE_STARTING: STARTING,
  TASK_STATE_RUNNING: RUNNING,
  TASK_STATE_COMPLETE: COMPLETE,
  TASK_STATE_SHUTDOWN: SHUTDOWN,
  TASK_STATE_FAILED: FAILED,
} = TaskState;

function worker(engine = new SimulatedEngine()) {
  const { clock, pass } = steppedClock();
  const states = new Map<string, TaskState>();
  const reported: (TaskListeners | undefined)[] = [];
  const reportedWhileStarting: typeof reported = [];
  const tasks = new Tasks({
    engine,
    clock,
    logger: createLogger("fatal"),
    context: (task) => ({ task, nodeId: "n1", node: NodeDescription.fromPartial({}) }),
    networks: { ingress: new Set(), internal: new Set() },
    secretsAndConfigs: new SecretsAndConfigs(),
    describeNode: async () => {},
    signal: new AbortController().signal,
    report: (id, { state, listeners }) => {
      states.set(id, state);
      (state >= RUNNING ? reported : reportedWhileStarting).push(listeners);
    },
  });
  /** Assigns a task, and returns its state after the given time. */
  async function set(id: string, ms: number, fields: DeepPartial<Task> = {}): Promise<TaskState | undefined> {
    const attachments = [{ networkId: "app", address: "10.0.1.5" }];
    const spec = { container: { image: "app:1" }, restart: { condition: "on-failure" } } as const;
    tasks.set(Task.fromPartial({ id, serviceId: "s", desiredState: RUNNING, spec, attachments, ...fields }));
    await pass(ms);
    return states.get(id);
  }
  return { engine, clock, tasks, set, pass, reported, reportedWhileStarting };
}

describe("a task that exited while creeld was not running", () => {
  const cases: [string, Partial<ContainerState>, TaskState][] = [
    ["a shutdown", { exitCode: 0, interrupted: true }, SHUTDOWN],
    ["a power cut", { exitCode: 255, interrupted: true }, SHUTDOWN],
    ["a power cut that lost the record of its start", { status: "created" }, SHUTDOWN],
    ["its own end", { exitCode: 0, interrupted: false }, COMPLETE],
    ["its own crash", { exitCode: 255, interrupted: false }, FAILED],
  ];
  it("has failed after a shutdown if it must not run twice", async () => {
    const { engine, set } = worker();
    const spec = { container: { image: "app:1" }, restart: { condition: "none" } } as const;
    await set("t", 1_000, { spec });
    Object.assign(engine.records.get("c-1")!.state, { status: "exited", exitCode: 0, interrupted: true });
    const next = worker(engine);
    await next.tasks.adoptContainers();
    assert.equal(await next.set("t", 1_000, { spec, status: { state: RUNNING } }), FAILED);
  });

  for (const [what, state, expected] of cases)
    it(`is reported correctly after ${what}`, async () => {
      for (const jobIteration of [0, 1]) {
        const { engine, set } = worker();
        await set("t", 1_000, { jobIteration });
        Object.assign(engine.records.get("c-1")!.state, { status: "exited", ...state });
        const next = worker(engine);
        await next.tasks.adoptContainers();
        assert.deepEqual((await next.tasks.states()).completed, expected === COMPLETE ? ["t"] : []);
        assert.equal(await next.set("t", 1_000, { jobIteration, status: { state: RUNNING } }), expected);
      }
    });
});

describe("the stop signal", () => {
  const asked = (ago: number): ClientActivity => ({ quietMillis: ago, unansweredMillis: [ago] });
  const cases: [string, (ms: number) => ClientActivity, number][] = [
    ["an idle pool", (ms) => ({ quietMillis: 2_000 + ms, unansweredMillis: [] }), 500],
    ["a client that has long been blocked", (ms) => asked(60_000 + ms), 500],
    ["a request of 6 s", (ms) => (ms < 6_000 ? asked(ms) : { unansweredMillis: [] }), 6_000],
    ["a request that never ends", asked, 10_000],
    ["a pool that is never idle", () => asked(0), 3_500],
  ];
  for (const [what, activity, delay] of cases)
    it(`comes after ${delay} ms with ${what}`, async () => {
      const { engine, clock, set } = worker();
      await set("t", 1_000);
      engine.clientActivity = async () => activity(clock.now() - 1_000);
      assert.equal(await set("t", delay - 200, { desiredState: SHUTDOWN }), RUNNING);
      assert.equal(await set("t", 600, { desiredState: SHUTDOWN }), SHUTDOWN);
    });

  /** One connection, which has last carried data at these times since the drain began, and never stops by itself. */
  const flow = (ms: number, sentAt: number, receivedAt: number, hasBacklog = false): ClientActivity => ({
    quietMillis: ms - Math.max(sentAt, receivedAt),
    unansweredMillis: receivedAt > sentAt ? [ms - receivedAt] : [],
    connections: [
      {
        id: 1,
        segmentsSent: 1e6 + sentAt,
        segmentsReceived: 1e6 + receivedAt,
        millisSinceSent: ms - sentAt,
        millisSinceReceived: ms - receivedAt,
        hasBacklog,
      },
    ],
  });
  const closed: ClientActivity = { unansweredMillis: [] };
  const download = (ms: number) => flow(ms, ms, -2_000);
  const transfers: [string, (ms: number) => ClientActivity, redundant: number, last: number][] = [
    ["a download of 20 s", (ms) => (ms < 20_000 ? download(ms) : closed), 20_000, 3_500],
    ["an endless download", download, 30_500, 3_500],
    ["a download whose connection stays open", (ms) => flow(ms, Math.min(ms, 8_000), -2_000), 13_000, 3_500],
    [
      "a download by a slow client",
      (ms) => (ms < 20_000 ? flow(ms, -4_000, -9_000, true) : closed),
      20_000,
      500,
    ],
    [
      "an upload that is answered after 20 s",
      (ms) => flow(ms, ms < 20_000 ? -2_000 : ms, Math.min(ms, 18_000)),
      20_000,
      3_500,
    ],
    ["a busy pool", (ms) => flow(ms, ms, ms), 3_500, 3_500],
    ["an idle pool", (ms) => flow(ms, -2_000, -2_001), 500, 500],
    ["one response during the drain", (ms) => flow(ms, ms < 2_000 ? -9_000 : 2_000, 0), 3_000, 3_000],
    [
      "a download that begins during the drain",
      (ms) => (ms < 1_000 ? flow(ms, 0, -1) : flow(ms, ms, 1_000)),
      3_500,
      3_500,
    ],
  ];
  for (const [what, activity, redundant, last] of transfers)
    it(`comes after ${redundant} ms with ${what}, or ${last} ms for the last replica`, async () => {
      for (const [isRedundant, delay] of [
        [true, redundant],
        [false, last],
      ] as const) {
        const { engine, clock, set } = worker();
        const spec = { container: { image: "app:1", stopGracePeriod: 30_000 } };
        await set("t", 1_000, { spec });
        engine.clientActivity = async () => activity(clock.now() - 1_000);
        const stop = { spec, desiredState: SHUTDOWN, isRedundant };
        assert.equal(await set("t", delay - 200, stop), RUNNING);
        assert.equal(await set("t", 600, stop), SHUTDOWN);
      }
    });

  const container = (more: object) => ({ spec: { container: { image: "app:1", ...more } } });
  const outOfRotation = { stoppedBy: { wasOutOfRotation: true } };
  const noSockets = { unansweredMillis: [], acceptsNothing: true };
  const tasks: [string, DeepPartial<Task>, ClientActivity, TaskState][] = [
    ["a task that was out of rotation", outOfRotation, { unansweredMillis: [] }, SHUTDOWN],
    ["one out of rotation with a request in flight", outOfRotation, asked(0), RUNNING],
    ["a queue worker", {}, noSockets, SHUTDOWN],
    ["a UDP server", {}, { ...noSockets, acceptsNothing: false }, RUNNING],
    ["a NAT gateway", container({ capAdd: ["NET_ADMIN"] }), noSockets, RUNNING],
    ["a task with a published port", { ports: [{ protocol: "sctp", targetPort: 9 }] }, noSockets, RUNNING],
  ];
  for (const [what, fields, activity, state] of tasks)
    it(`${state === SHUTDOWN ? "comes at once" : "waits"} for ${what}`, async () => {
      const { engine, set } = worker();
      engine.listeners = async () => ({ open: [], loopback: [] });
      engine.clientActivity = async () => activity;
      assert.equal(await set("t", 1_000, fields), RUNNING);
      assert.equal(await set("t", 300, { ...fields, desiredState: SHUTDOWN }), state);
    });
});

describe("a task without a health check", () => {
  it("has time to listen if its image exposes a port, unless it runs another command", async () => {
    const { engine, set } = worker();
    const inspect = engine.inspectContainer.bind(engine);
    engine.inspectContainer = async (id) => ({ ...(await inspect(id)), mergedExposedPorts: ["9000/tcp"] });
    assert.equal(await set("server", 4_000), STARTING);
    assert.equal(await set("server", 2_000), RUNNING);
    assert.equal(
      await set("worker", 1_000, {
        serviceId: "other",
        spec: { container: { image: "app:1", args: ["celery"] } },
      }),
      RUNNING,
    );
  });
});

describe("a container that has never been healthy", () => {
  const spec = { container: { image: "app:1", healthcheck: { test: ["CMD", "check"] } } };
  async function unhealthy(fields: DeepPartial<Task>) {
    const node = worker();
    await node.set("t", 1_000, { spec, ...fields });
    node.engine.health("c-1", "unhealthy");
    return { ...node, after: (ms: number) => node.set("t", ms, { spec, ...fields }) };
  }

  it("is stopped at once in a Swarm service", async () => {
    assert.equal(await (await unhealthy({})).after(1_000), FAILED);
  });

  for (const [backoff, minutes] of [
    [0, 10],
    [1, 10],
    [2, 20],
    [3, 40],
  ] as const)
    it(`gets ${minutes} minutes in a stack of creel up, with the backoff ${backoff}`, async () => {
      const { after } = await unhealthy({ isCompose: true, madeBy: { backoff } });
      assert.equal(await after(minutes * 60_000 - 3_000), STARTING);
      assert.equal(await after(4_000), FAILED);
    });

  it("is stopped once it has been healthy, unless it is spared", async () => {
    const { engine, after } = await unhealthy({ isCompose: true });
    assert.equal(await after(60_000), STARTING);
    engine.health("c-1", "healthy");
    assert.equal(await after(1_000), RUNNING);
    engine.health("c-1", "unhealthy");
    assert.equal(await after(2_000), FAILED);
  });

  it("gets its ten minutes even if it is spared", async () => {
    const { after } = await unhealthy({ isCompose: true, isSpared: true });
    assert.equal(await after(597_000), STARTING);
    assert.equal(await after(4_000), FAILED);
  });
});

describe("a task's listeners", () => {
  it("are reported at each change, and only a long-lived port counts as stopped", async () => {
    const { engine, tasks, set, pass, reported } = worker();
    engine.listening.add(80);
    await set("t", 5_000);
    for (const open of [[80], [80, 21_000], [80], [], [80]]) {
      engine.listeners = async () => ({ open, loopback: [] });
      tasks.onListenersChange("c-1");
      await pass(2_000);
    }
    engine.listeners = async () => ({ open: [], loopback: [] });
    assert.equal(await set("t", 2_000, { desiredState: SHUTDOWN, status: { state: RUNNING } }), SHUTDOWN);
    assert.deepEqual(
      reported.map((each) => `${each?.open}/${each?.stopped}`),
      ["80/", "80,21000/", "80/", "/80", "80/", "80/"],
    );
  });

  it("are reported during a slow start", async () => {
    const { engine, set, reportedWhileStarting } = worker();
    engine.listeners = async () => ({ open: [], loopback: [80] });
    assert.equal(await set("t", 4_000, { ports: [{ protocol: "tcp", targetPort: 80 }] }), STARTING);
    assert.deepEqual(reportedWhileStarting.at(-1)?.loopback, [80]);
  });

  it("are sent again to a leader that lacks them", async () => {
    const { engine, set, reported } = worker();
    engine.listening.add(80);
    await set("t", 1_000);
    await set("t", 1_000, { status: { state: RUNNING } });
    await set("t", 1_000, { status: { state: RUNNING, listeners: reported[0] } });
    assert.deepEqual(
      reported.map((each) => each?.open),
      [[80], [80]],
    );
  });

  it("are unknown in the host's network", async () => {
    const { set, reported } = worker();
    await set("t", 5_000, { spec: { container: { image: "app:1" }, hostNetwork: true } });
    assert.deepEqual(reported, [undefined]);
  });
});
