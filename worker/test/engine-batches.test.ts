import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { type Clock, CreelError, invalid, systemClock } from "@creel/shared";
import { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import type { BatchReply, BatchRequest, BatchResult, BatchStep } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineClient } from "../src/engine/client.ts";
import { taskContainers } from "../src/engine/task-containers.ts";

const SPEC = ContainerSpec.fromPartial({});
const START = { listenTimeoutMs: 100 };
const STARTED = { container: undefined, listeners: { open: [80], loopback: [] }, waitedMs: 2 };

/** A call that the test answers. */
interface Call {
  steps: BatchStep[];
  answer(step: number, kind: BatchResult["kind"]): void;
  fail(error: Error): void;
}

function setUp(clock: Clock = { ...systemClock, after: () => ({ cancel() {} }) }) {
  const calls: Call[] = [];
  const batch = ({ steps }: BatchRequest, { signal }: { signal: AbortSignal }) =>
    new ReadableStream<BatchReply>({
      start(replies) {
        signal.addEventListener("abort", () => replies.close());
        calls.push({
          steps,
          answer: (step, kind) => replies.enqueue({ results: [{ step, kind }] }),
          fail: (error) => replies.error(error),
        });
      },
    });
  const client = { socket: "engine.sock", containers: { batch } } as unknown as EngineClient;
  return { calls, engine: taskContainers(client, clock) };
}

describe("batches of engine calls", () => {
  it("create, start and watch many containers in one call, in which none waits for another or fails with it", async () => {
    const { calls, engine } = setUp();
    const create = (name: string) => engine.createContainer(name, SPEC, undefined, START);
    const [, broken, good] = [create("slow"), create("broken"), create("good")];
    await turn();
    const [call] = calls as [Call];
    call.answer(1, { $case: "error", value: { code: "disk_full", message: "no space left" } });
    await assert.rejects(broken, { code: "disk_full", message: "no space left" });

    call.answer(2, { $case: "created", value: "c3" });
    call.answer(2, { $case: "started", value: STARTED });
    call.answer(2, { $case: "exited", value: { exitCode: 7, error: "" } });
    const { id, started } = await good;
    const { listeners, exit } = await started!();
    assert.deepEqual([id, listeners?.open, (await exit).exitCode], ["c3", [80], 7]);
    assert.deepEqual([calls.length, call.steps.length], [1, 3]);
  });

  it("send a single step at once, while an earlier call lasts", async () => {
    const { calls, engine } = setUp();
    void engine.waitContainer("c1");
    await turn();
    void engine.stopContainer("c1", 10);
    await turn();
    assert.deepEqual(
      calls.map(({ steps }) => steps.map(({ kind }) => kind?.$case)),
      [["wait"], ["stop"]],
    );
  });

  it("fail the results that are outstanding when the engine goes away", async () => {
    const { calls, engine } = setUp();
    const created = engine.createContainer("web", SPEC, undefined, START);
    await turn();
    calls[0]!.answer(0, { $case: "created", value: "c1" });
    const { started } = await created;
    calls[0]!.fail(new CreelError("engine_unavailable", { socket: "engine.sock" }));
    await assert.rejects(started!(), { code: "engine_unavailable" });
  });

  it("send each step alone if one cannot be encoded", async () => {
    const { calls, engine } = setUp();
    const [bad, good] = [engine.createContainer("bad", SPEC), engine.createContainer("good", SPEC)];
    await turn();
    calls[0]!.fail(invalid("the number -1 is out of range"));
    await turn();
    calls[1]!.fail(invalid("the number -1 is out of range"));
    await assert.rejects(bad, { code: "invalid_parameter" });
    calls[2]!.answer(0, { $case: "created", value: "c2" });
    assert.equal((await good).id, "c2");
  });

  it("end the call when a step times out, with an error after which the others are retried", async () => {
    const timeouts: (() => void)[] = [];
    const { engine } = setUp({
      ...systemClock,
      after(_, expire) {
        timeouts.push(expire);
        return { cancel() {} };
      },
    });
    const [removed, exited] = [engine.removeContainer("c1"), engine.waitContainer("c2")];
    await turn();
    assert.equal(timeouts.length, 1, "a container may run for ever");
    timeouts[0]!();
    await Promise.all([
      assert.rejects(removed, { code: "timeout" }),
      assert.rejects(exited, { code: "engine_unavailable" }),
    ]);
  });
});
