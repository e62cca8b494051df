import assert from "node:assert/strict";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { verdictOf } from "../../src/diagnostics/causes/verdict.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { listRoutes } from "../../src/features/network/sites/list.ts";
import { memberProblems } from "../../src/features/services/members/describe.ts";
import { fullChange, isLive } from "../../src/state/store/mod.ts";
import { MemberSim } from "./support.ts";

/** Tracks the endpoint table like the dispatcher. Returns a function that resolves a name to task addresses. */
function resolver(sim: MemberSim): (name: string) => string[] {
  const endpoints = new Endpoints();
  endpoints.apply(fullChange(sim.view.index, sim.now), sim.view);
  sim.onApply = (view, changed) => endpoints.apply(changed, view);
  return (name) =>
    (endpoints.table("net")?.delta("n1", undefined)?.set ?? []).flatMap(({ names, backends }) =>
      backends.filter((each) => [...names, ...each.names].includes(name)).map(({ address }) => address),
    );
}

const addressOf = (sim: MemberSim, slot: number) =>
  sim.view
    .recordsOfService("db")
    .filter((task) => isLive(task) && task.slot === slot)
    .flatMap((task) => task.attachments().map(({ address }) => address));

const summaries = (sim: MemberSim) =>
  memberProblems({ view: sim.view, now: sim.now, sources: [] }).map(({ Summary }) => Summary);

describe("the names and the address of members", () => {
  it("a member's name resolves before it is healthy, and follows its replacement task", () => {
    const sim = new MemberSim(3, { replicas: 0 });
    const resolve = resolver(sim);
    sim.deploy();
    sim.settle();
    assert.ok(sim.view.recordsOfService("db").every(({ state }) => state < TaskState.TASK_STATE_RUNNING));
    const first = addressOf(sim, 2);
    assert.deepEqual([resolve("db-2"), resolve("pg-2"), resolve("db"), first.length], [first, first, [], 1]);
    sim.run(10_000);
    const failed = sim.member(2).id;
    sim.fail(failed);
    sim.run(20_000);
    assert.notEqual(sim.member(2).id, failed);
    assert.deepEqual([resolve("db-2"), addressOf(sim, 2)], [first, first]);
    sim.deploy({ replicas: 1 });
    sim.run(10_000);
    assert.deepEqual(resolve("db-2"), []);
  });

  it("a route counts no task as serving while no member has the address", () => {
    const labels = { "creel.http.hosts": "db.example", "creel.http.port": "80" };
    const sim = new MemberSim(3, { spec: { labels } });
    const serving = () => listRoutes(sim.view).map(({ Tasks }) => Tasks.Serving);
    assert.deepEqual(serving(), [0]);
    sim.promote(2);
    assert.deepEqual(serving(), [3]);
  });

  it("the address points only to the last promoted member, and tasks.NAME to all", () => {
    const sim = new MemberSim();
    const resolve = resolver(sim);
    sim.promote(1);
    assert.deepEqual(resolve("db"), addressOf(sim, 1));
    sim.promote(2);
    assert.deepEqual([resolve("db"), resolve("tasks.db").length], [addressOf(sim, 2), 3]);
    assert.deepEqual(summaries(sim), ["db has several primaries"]);
    sim.check(1, 1);
    assert.deepEqual(summaries(sim), []);
    assert.match(sim.why(), /db-2 on host-n\d has the service's address/);
  });

  it("a member whose node is down is taken off the network, which ends the connections to it", () => {
    const sim = new MemberSim();
    const endpoints = new Endpoints();
    endpoints.apply(fullChange(sim.view.index, sim.now), sim.view);
    sim.onApply = (view, changed) => endpoints.apply(changed, view);
    const peers = () => endpoints.table("net")?.delta("other", undefined)?.setPeers.length;
    assert.equal(peers(), 3);
    sim.kill(sim.member(1).nodeId);
    sim.run(10_000);
    assert.equal(peers(), 2);
  });

  it("the address stays with the primary when another member starts as a primary", () => {
    const sim = new MemberSim();
    sim.check(2, 0);
    sim.fail(sim.member(1).id);
    sim.run(20_000);
    sim.check(1, 0);
    assert.deepEqual(sim.addressed, [2]);
  });

  it("the address points to all members that pass a non-primary check", () => {
    const sim = new MemberSim(3, { members: { check: ["is-replica"], hasPrimary: false } });
    for (const slot of [1, 3]) sim.promote(slot);
    assert.deepEqual(sim.addressed.sort(), [1, 3]);
  });

  it("the address stays reachable while a check is added to the service", () => {
    const sim = new MemberSim(3, { members: { check: [], hasPrimary: false } });
    sim.deploy();
    assert.equal(sim.addressed.length, 3);
  });

  it("an address without a member is a problem, and the service has not converged", () => {
    const sim = new MemberSim();
    for (const slot of [1, 2, 3]) sim.check(slot, 127);
    const verdict = () => sim.view.services().map((service) => verdictOf(sim.view, service, sim.now))[0];
    assert.deepEqual([verdict()?.state, verdict()?.cause?.code], ["converging", "no-member"]);
    assert.deepEqual(summaries(sim), ["the address of db points to no member"]);
    assert.match(
      sim.why(),
      /the check of db-1, db-2, db-3 exits with code 127: command not found in the image/,
    );
    sim.check(2, 0);
    assert.equal(verdict()?.state, "converged");
  });
});
