import assert from "node:assert/strict";
import { type Clock, CreelError, type ErrorCode, fromGrpc, toGrpc } from "@creel/shared";
import { callLeader, LEADER_KEY } from "@creel/shared/tls";

/** A clock whose timers fire immediately. */
function fastClock(): Clock {
  let now = 0;
  return {
    now: () => now,
    after(ms, fn) {
      now += ms;
      queueMicrotask(fn);
      return { cancel: () => {} };
    },
  };
}

/** A follower's `not_leader` error, as its caller receives it; `leader` is empty while there is none. */
function notLeader(leader: string): CreelError {
  const error = toGrpc(new CreelError("not_leader", { leader }));
  error.metadata!.set(LEADER_KEY, leader);
  return fromGrpc(error, "follower");
}

type Answer = ErrorCode | CreelError | "ok";

/** Calls managers that return these responses in turn, repeating the last, and returns the order of the calls. */
async function callOrder(
  answers: Record<string, Answer[]>,
  options: { retryForMs?: number; retryUnreachable?: boolean; managers?: string[] } = {},
): Promise<{ called: string[]; error?: ErrorCode }> {
  const called: string[] = [];
  const { managers = ["a", "b"], retryForMs = 0, ...rest } = options;
  const call = async (addr: string) => {
    called.push(addr);
    const list = answers[addr]!;
    const answer = list.length > 1 ? list.shift()! : list[0]!;
    if (answer !== "ok") throw answer instanceof CreelError ? answer : new CreelError(answer);
  };
  try {
    await callLeader({ managers, clock: fastClock(), retryForMs, ...rest }, call);
    return { called };
  } catch (error) {
    return { called, error: (error as CreelError).code };
  }
}

describe("callLeader", () => {
  it("tries the next manager if one is unreachable, stopping or without a leader", async () => {
    for (const code of ["remote_unreachable", "timeout", "stopped", "no_leader", "proposal_dropped"] as const)
      assert.deepEqual(await callOrder({ a: [code], b: ["ok"] }), { called: ["a", "b"] });
  });

  it("follows a redirect to the leader, once per round", async () => {
    assert.deepEqual(await callOrder({ a: [notLeader("c")], b: ["ok"], c: ["ok"] }), { called: ["a", "c"] });
    const circle = { a: [notLeader("b")], b: [notLeader("a")] };
    assert.deepEqual(await callOrder(circle), { called: ["a", "b"], error: "no_leader" });
  });

  it("throws any other error at once", async () => {
    assert.deepEqual(await callOrder({ a: ["wrong_token"], b: ["ok"] }, { retryForMs: 1_000 }), {
      called: ["a"],
      error: "wrong_token",
    });
  });

  it("retries during an election until the deadline", async () => {
    const options = { managers: ["a"], retryForMs: 900 };
    const elected = await callOrder({ a: [notLeader(""), "no_leader", "ok"] }, options);
    assert.deepEqual(elected, { called: ["a", "a", "a"] });
    const never = await callOrder({ a: [notLeader("")] }, options);
    assert.deepEqual(never, { called: ["a", "a", "a", "a"], error: "no_leader" });
  });

  it("retries while no manager is reachable only if asked to", async () => {
    const answers = () => ({ a: ["remote_unreachable", "ok"] as Answer[] });
    const options = { managers: ["a"], retryForMs: 900 };
    assert.deepEqual(await callOrder(answers(), options), { called: ["a"], error: "remote_unreachable" });
    assert.deepEqual(await callOrder(answers(), { ...options, retryUnreachable: true }), {
      called: ["a", "a"],
    });
  });
});
