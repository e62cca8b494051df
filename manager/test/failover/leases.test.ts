import assert from "node:assert/strict";
import { createLogger } from "@creel/shared";
import { type GrantedLeases, type LeasesServer, RenewLeases } from "@creel/shared/gen/cluster/v1/failover.ts";
import { NodeState, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { OperationVolume, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { FAILOVERS, LEASES } from "@creel/shared/kinds/failover";
import type { ManagerContext } from "../../src/feature.ts";
import { LeaseGranter } from "../../src/features/data/failover/grants.ts";
import { failoverGroups } from "../../src/features/data/failover/policy.ts";
import { leaseWrites } from "../../src/features/data/failover/records.ts";
import { revocationOf } from "../../src/features/data/failover/revocation.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { FailoverCluster, MINUTE, PROTECTED, SYNCHRONOUS } from "./cluster.ts";

const TERM = 40_000;
const LONG_TERM = 10 * MINUTE;
const MARGIN = 5_000;

/** One leadership term, with a majority that confirms it when `confirm` returns. */
class Leader {
  readonly granter: LeaseGranter;
  readonly term = new AbortController();
  isLeader = true;
  confirm = (): void => {};
  service: LeasesServer | undefined;

  constructor(cluster: FailoverCluster) {
    const server = {
      add: (_: unknown, service: LeasesServer) => Object.assign(this, { service }),
      remove: () => Object.assign(this, { service: undefined }),
      identityOf: ({ nodeId }: { nodeId: string }) => ({ nodeId }),
    };
    const replica = {
      linearizableView: async () => this.confirm(),
      requireLeader: () => assert.ok(this.isLeader),
      leaderAddr: () => "",
    };
    this.granter = new LeaseGranter(
      { server, replica } as unknown as ManagerContext,
      {
        view: () => cluster.view,
        propose: async (actions) => void cluster.apply(...actions),
        signal: this.term.signal,
        clock: { now: () => cluster.now },
        logger: createLogger("silent"),
      } as ControllerContext,
    );
  }

  renew(request: Partial<RenewLeases> = {}, nodeId = "n1"): Promise<GrantedLeases> {
    const call = { request: RenewLeases.fromPartial(request), nodeId };
    const { renew } = this.service ?? assert.fail("leases are not served");
    return new Promise((resolve, reject) =>
      renew(call as never, (error, reply) => (reply ? resolve(reply) : reject(error))),
    );
  }

  async grants(request?: Partial<RenewLeases>, nodeId?: string): Promise<boolean> {
    return "l" in (await this.renew(request, nodeId)).versions;
  }
}

describe("a failover lease", () => {
  let cluster: FailoverCluster;
  let leader: Leader;
  function start(labels: Record<string, string>, volumes?: string[]): void {
    cluster = new FailoverCluster(labels, volumes);
    leader = new Leader(cluster);
  }
  beforeEach(() => start(PROTECTED));

  /** The request of the lease renewer, which works while creeld does not. */
  const byRenewer = (leaseIds = ["l"]) => ({ task: { id: cluster.taskId, leaseIds } });
  const report = (error = "", version = cluster.lease.meta?.version ?? 0, id = "l") => ({
    reports: [{ id, version, error }],
  });
  function assertExpiresIn(ms: number): void {
    cluster.now += ms - 1;
    assert.equal(leader.granter.hasExpired(cluster.lease), false);
    cluster.now += 1;
    assert.equal(leader.granter.hasExpired(cluster.lease), true);
  }

  describe("is renewed", () => {
    it("for its own node only, with its stored version", async () => {
      const version = cluster.lease.meta?.version;
      assert.deepEqual(await leader.renew(), { versions: { l: version }, removed: [] });
      assert.equal(await leader.grants({}, "n2"), false);
    });

    it("never once it is revoked", async () => {
      cluster.setLease({ state: "revoked" });
      const revoked = cluster.lease;
      cluster.now += 20_000;
      for (const request of [{}, { extend: true }, report(), byRenewer()])
        assert.equal(await leader.grants(request), false, JSON.stringify(request));
      assert.deepEqual(cluster.lease, revoked);
      assertExpiresIn(TERM + MARGIN - 20_000);
    });

    it("not if it is revoked while the majority confirms the leader", async () => {
      leader.confirm = () => cluster.setLease({ state: "revoked" });
      assert.equal(await leader.grants(), false);
    });

    it("not by a leader that has been replaced", async () => {
      leader.isLeader = false;
      await assert.rejects(leader.renew());
      leader.isLeader = true;
      leader.confirm = () => leader.term.abort();
      await assert.rejects(leader.renew());
      assert.equal(leader.service, undefined);
    });

    it("for 30 s after its node is marked down", async () => {
      cluster.loseNode();
      cluster.now += 30_000;
      assert.equal(await leader.grants(), true);
      cluster.now += 1;
      assert.equal(await leader.grants(), false);
    });

    it("for the long term only if that is stored", async () => {
      leader.confirm = () => cluster.setLease({ extended: false });
      assert.equal(await leader.grants({ extend: true }), false);
    });
  });

  describe("is renewed without creeld", () => {
    const table: [string, boolean, () => void][] = [
      ["the node is not marked down yet", true, () => {}],
      ["the node is down, but its task gets traffic", true, () => cluster.loseNode(true)],
      ["the node is unreachable", false, () => cluster.loseNode(false)],
      ["commits are synchronous", false, () => start(SYNCHRONOUS)],
      ["commits to one of its volumes are synchronous", false, () => start(SYNCHRONOUS, ["data", "files"])],
      ["its data is being restored", false, () => cluster.setRestore()],
      [
        "one of its volumes is being restored",
        false,
        () => {
          start(PROTECTED, ["data", "files"]);
          cluster.setRestore();
        },
      ],
      [
        "only a task with other data gets traffic",
        false,
        () => {
          cluster.start("other", ["files"]);
          cluster.fail(cluster.taskId);
          cluster.loseNode(true);
        },
      ],
      [
        "its task gets traffic, and an earlier one has failed",
        true,
        () => {
          cluster.fail(cluster.taskId);
          cluster.run(10_000);
          cluster.loseNode(true);
        },
      ],
    ];
    for (const [title, isGranted, arrange] of table)
      it(`${isGranted ? "if" : "not if"} ${title}`, async () => {
        arrange();
        cluster.now += MINUTE;
        assert.equal(await leader.grants(byRenewer()), isGranted);
      });

    it("only if the task runs under it", async () => {
      assert.equal(await leader.grants(byRenewer(["another"])), false);
    });

    it("and the leader knows for how long", async () => {
      const after = async (request: Partial<RenewLeases>): Promise<number> => {
        cluster.now += 10_000;
        await leader.renew(request);
        return leader.granter.timeWithoutCreeld(cluster.lease);
      };
      const times = [await after({}), await after(byRenewer()), await after(byRenewer()), await after({})];
      assert.deepEqual(times, [0, 10_000, 20_000, 0]);
    });

    it("and returns to the short term once the long one has run out", async () => {
      await leader.renew({ extend: true });
      cluster.now += LONG_TERM + MARGIN - 1;
      await leader.renew(byRenewer());
      assert.equal(cluster.lease.extended, true);
      cluster.now += 1;
      await leader.renew(byRenewer());
      assert.equal(cluster.lease.extended, false);
    });

    it("and a task is released from a removed lease, unless its data is in use elsewhere", async () => {
      assert.deepEqual((await leader.renew(byRenewer(["l", "gone"]))).removed, ["gone"]);
      assert.deepEqual((await leader.renew({ task: { id: "unknown", leaseIds: ["gone"] } })).removed, []);
      cluster.setLease({ state: "revoked" });
      assert.deepEqual((await leader.renew(byRenewer(["l", "gone"]))).removed, []);
    });
  });

  describe("expires", () => {
    it("a term and a margin after the election, since the former leader may have renewed it", () => {
      assertExpiresIn(TERM + MARGIN);
    });

    it("a term and a margin after its last renewal, whatever other nodes renew", async () => {
      cluster.now += 30_000;
      await leader.renew();
      await leader.renew({}, "n2");
      assertExpiresIn(TERM + MARGIN);
    });

    it("a term and a margin after a renewal without creeld", async () => {
      cluster.now += 30_000;
      await leader.renew(byRenewer());
      assertExpiresIn(TERM + MARGIN);
    });

    it("after the long term if it is extended", async () => {
      assert.equal(await leader.grants({ extend: true }), true);
      assert.equal(cluster.lease.activeUntil, cluster.now + LONG_TERM);
      assertExpiresIn(LONG_TERM + MARGIN);
    });
  });

  describe("follows the reports of its node:", () => {
    it("it is held once all containers have it", async () => {
      cluster.setLease({ state: "pending" });
      await leader.renew();
      await leader.renew(report("", undefined, "another"));
      await leader.renew(byRenewer());
      assert.equal(cluster.lease.state, "pending");
      await leader.renew(report("x".repeat(400)));
      assert.deepEqual([cluster.lease.state, cluster.lease.problem], ["pending", "x".repeat(300)]);
      const failing = cluster.lease;
      await leader.renew(report(failing.problem));
      assert.deepEqual(cluster.lease, failing);
      await leader.renew(report());
      assert.deepEqual([cluster.lease.state, cluster.lease.problem], ["held", ""]);
    });

    it("only a report on the latest extension ends the long term", async () => {
      await leader.renew({ extend: true });
      const outdated = report();
      await leader.renew({ extend: true });
      await leader.renew(outdated);
      assert.equal(cluster.lease.extended, true);
      await leader.renew(report());
      assert.equal(cluster.lease.extended, false);
    });

    it("it records every 15 s until when the node has run", async () => {
      const start = cluster.now;
      const activeUntil = async (after: number, request = {}): Promise<number> => {
        cluster.now = start + after;
        await leader.renew(request);
        return (cluster.lease.activeUntil ?? 0) - start;
      };
      assert.deepEqual(
        [
          await activeUntil(0),
          await activeUntil(14_999),
          await activeUntil(15_000),
          await activeUntil(30_000, byRenewer()),
        ],
        [15_000, 15_000, 30_000, 45_000],
      );
    });
  });

  describe("is revoked", () => {
    /** The times of the revocation `after` ms from now, relative to now. */
    function revocation(after: number, hasExpired = true): [lostAt: number, stoppedAt: number] | undefined {
      const change = revocationOf(cluster.view, cluster.lease, hasExpired, cluster.now + after);
      if (!change) return undefined;
      assert.equal(change.state, "revoked");
      return [(change.lostAt ?? 0) - cluster.now, (change.stoppedAt ?? 0) - cluster.now];
    }

    it("at once for a failed disk", () => {
      cluster.setDisk("failed");
      assert.deepEqual(revocation(1_000, false), [1_000, 1_000]);
    });

    it("for a dead node only after it has expired, and the loss counts until the node was marked down", () => {
      cluster.loseNode(false);
      assert.equal(revocation(20_000, false), undefined);
      assert.deepEqual(revocation(20_000), [0, 20_000]);
    });

    it("with the loss counted until the last renewal, if that was earlier or much later", () => {
      cluster.loseNode(false);
      cluster.setLease({ activeUntil: cluster.now - 5 * MINUTE });
      assert.deepEqual(revocation(20_000), [-5 * MINUTE, -5 * MINUTE + TERM]);
      cluster.setLease({ activeUntil: cluster.now + 5 * MINUTE });
      assert.deepEqual(revocation(5 * MINUTE), [5 * MINUTE - 30_000, 5 * MINUTE]);
    });

    it("with the loss counted until the expiry, if the node is reachable", () => {
      cluster.loseNode(true);
      cluster.setLease({ activeUntil: cluster.now });
      assert.deepEqual(revocation(MINUTE), [TERM, TERM]);
    });

    it("ten minutes after a shutdown, with the time at which the task stopped", () => {
      cluster.fail(cluster.taskId);
      cluster.now += 5_000;
      cluster.setStatus({ state: NodeState.NODE_STATE_DOWN, since: cluster.now, shuttingDown: true });
      assert.equal(revocation(LONG_TERM - 1), undefined);
      assert.deepEqual(revocation(LONG_TERM), [0, -5_000]);
      cluster.setLease({ volumes: ["of-unknown-tasks"] });
      assert.deepEqual(revocation(LONG_TERM), [0, LONG_TERM]);
    });
  });

  describe("is stored", () => {
    /** The leases after a round, in which the groups are protected or not. */
    function reconciled(isProtected = true): string {
      let count = 0;
      const groups = isProtected ? failoverGroups(cluster.view) : [];
      cluster.apply(write(leaseWrites(cluster.view, groups, () => `new${++count}`)));
      return cluster.view
        .list(LEASES)
        .map(({ id, volumes, state }) => `${id} ${volumes} ${state}`)
        .sort()
        .join(", ");
    }

    it("while its volumes are protected", () => {
      assert.equal(reconciled(), "l data held");
      assert.equal(reconciled(false), "");
      assert.equal(reconciled(), "new1 data pending");
    });

    it("for each group of a node", () => {
      cluster.start("other", ["files"], PROTECTED);
      assert.equal(reconciled(), "l data held, new1 files pending");
    });

    it("anew if its group has other volumes", () => {
      cluster.setLease({ volumes: ["former"] });
      assert.equal(reconciled(), "new1 data pending");
    });

    it("on the new node while the old one is still fenced", () => {
      cluster.kill("n2");
      cluster.setLease({ nodeId: "n2", state: "revoked" });
      assert.equal(reconciled(), "l data revoked, new1 data pending");
    });

    it("for no node that is down", () => {
      cluster.apply(write([LEASES.remove("l")]));
      cluster.loseNode();
      assert.equal(reconciled(), "");
    });

    it("as revoked while an old task may still write, and no new lease replaces it", () => {
      cluster.start("other", ["files"]);
      cluster.setLease({ state: "revoked", volumes: ["data", "former"] });
      assert.equal(reconciled(), "l data,former revoked");
      cluster.fail(cluster.taskId);
      assert.equal(reconciled(), "new1 data pending");
    });

    it("as revoked while a task is starting", () => {
      cluster.fail(cluster.taskId);
      const isStarting = () =>
        cluster.view.recordsOfService("db").at(-1)?.state === TaskState.TASK_STATE_STARTING;
      for (let i = 0; i < 100 && !isStarting(); i++) cluster.run(500);
      cluster.setLease({ state: "revoked" });
      assert.equal(reconciled(false), "l data revoked");
    });

    it("with a record of its failover, until the operator returns to the old data", () => {
      const volumes = [OperationVolume.fromPartial({ name: "data", toCreatedAt: 1 })];
      cluster.kill("n2");
      cluster.setLease({ nodeId: "n2", state: "revoked" });
      cluster.setRestore({ toNodeId: "n1", phase: Phase.PHASE_SUCCEEDED, volumes });
      reconciled();
      const [failover = assert.fail()] = cluster.view.list(FAILOVERS);
      assert.deepEqual(
        [cluster.lease.recorded, failover.fromNodeId, failover.serviceName],
        [true, "n2", "db"],
      );
      cluster.apply(write([FAILOVERS.put({ ...failover, fromNodeId: "n1" })]));
      reconciled();
      assert.deepEqual(cluster.view.list(FAILOVERS), []);
    });

    const table: [string, boolean, () => void][] = [
      ["its node is down", true, () => cluster.kill("n1")],
      [
        "its node has not reported yet",
        true,
        () => cluster.setStatus({ state: NodeState.NODE_STATE_UNKNOWN }),
      ],
      ["its disk has failed", true, () => cluster.setDisk("failed")],
      ["its restore is running", true, () => cluster.setRestore()],
      ["its restore has failed", false, () => cluster.setRestore({ phase: Phase.PHASE_FAILED })],
      ["its node was removed", false, () => cluster.setLease({ nodeId: "removed" })],
    ];
    for (const [title, isKept, arrange] of table)
      it(`${isKept ? "as revoked while" : "no more once it is revoked and"} ${title}`, () => {
        cluster.fail(cluster.taskId);
        cluster.setLease({ state: "revoked" });
        arrange();
        assert.equal(reconciled(false), isKept ? "l data revoked" : "");
      });
  });
});
