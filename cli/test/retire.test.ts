import assert from "node:assert/strict";
import { clientClock } from "../src/clock.ts";
import { planRetirement } from "../src/commands/node/retire-plan.ts";
import { followOperations } from "../src/commands/operation/follow.ts";
import type { Context } from "../src/context.ts";
import { DaemonError } from "../src/error.ts";

/** A context whose manager responds with `answer`. */
function contextWith(answer: (route: string) => unknown, printed: string[] = []): Context {
  const client = { clock: clientClock, call: async (route: string) => answer(route) };
  return { client, print: (line: string) => printed.push(line) } as unknown as Context;
}

let version = 1;
const node = (ID: string, Role = "worker", Availability = "active") => ({
  ID,
  Version: { Index: version },
  Description: { Hostname: ID },
  Status: { State: "ready" },
  Spec: { Role, Availability, Labels: {} },
  ...(Role === "manager" && { ManagerStatus: { Reachability: "reachable" } }),
});

describe("retiring a node", () => {
  beforeEach(() => {
    version = 1;
  });

  it("prefers an active worker as the next manager", async () => {
    const managers = ["a", "b", "c"].map((id) => node(id, "manager"));
    const answers: Record<string, unknown> = {
      "GET /nodes": [...managers, node("d", "worker", "drain"), node("e", "worker")],
      "GET /nodes/:id": managers[2],
      "GET /info": { Swarm: { NodeID: "a" } },
      "POST /creel/plan": { Services: [] },
    };
    const context = contextWith((route) => answers[route] ?? []);
    assert.equal((await planRetirement(context, "c")).successor?.ID, "e");
  });

  it("names the node's kept copies, and refuses to leave one that does not expire", async () => {
    const answers: Record<string, unknown> = {
      "GET /nodes": [node("a"), node("b"), node("c")],
      "GET /nodes/:id": node("b"),
      "GET /info": { Swarm: { NodeID: "a" } },
      "POST /creel/plan": { Services: [] },
      "GET /creel/kept-copies": [
        { ID: "k1", NodeID: "b", Of: ["db"], Expires: "2027-04-01T00:00:00Z" },
        { ID: "k2", NodeID: "c", Of: ["db"] },
      ],
    };
    const context = contextWith((route) => answers[route] ?? []);
    assert.deepEqual((await planRetirement(context, "b")).notes, [
      "These kept copies stay on the machine, where Creel cannot restore them: k1 of db.",
    ]);
    answers["GET /nodes/:id"] = node("c");
    await assert.rejects(planRetirement(context, "c"), /c cannot be retired: its kept copies .*\(k2 of db\)/);
    assert.match((await planRetirement(context, "c", true)).notes.join(), /stay on the machine.*k2 of db/);
  });

  it("plans again if the node's version has changed meanwhile", async () => {
    const context = contextWith((route) => {
      if (route === "POST /creel/plan" && version++ === 1)
        throw new DaemonError(500, "rpc error: code = Unknown desc = update out of sequence");
      const answers: Record<string, unknown> = {
        "GET /nodes": [node("a"), node("b")],
        "GET /nodes/:id": node("b"),
        "GET /info": { Swarm: { NodeID: "a" } },
        "POST /creel/plan": { Services: [] },
      };
      return answers[route] ?? [];
    });
    assert.equal((await planRetirement(context, "b")).name, "b");
  });

  it("reports once which member a move waits for, even without a terminal", async () => {
    const move = {
      ID: "1",
      Kind: "move" as const,
      Volumes: ["db"],
      From: "a",
      To: "b",
      CreatedAt: "",
      StoppedMs: 0,
    };
    const waiting = { ...move, State: "running" as const, Message: "db-2 is missing", WaitsForMember: true };
    const states = [waiting, waiting, { ...move, State: "succeeded", Message: "moved", EndedAt: "now" }];
    const printed: string[] = [];
    const { isTTY } = process.stdout;
    process.stdout.isTTY = false;
    try {
      await followOperations(
        contextWith(() => states.shift(), printed),
        [waiting],
      );
    } finally {
      process.stdout.isTTY = isTTY;
    }
    assert.deepEqual(printed, ["db: db-2 is missing", "db: moved"]);
  });
});
