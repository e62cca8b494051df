import assert from "node:assert/strict";
import { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import { NodeProblem } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import { NodeDescription, type NodeStatus, type Place } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { LEASES } from "@creel/shared/kinds/failover";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { type FailoverGroup, failoverGroups } from "../../src/features/data/failover/policy.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

export const MINUTE = 60_000;
export const PROTECTED = { "creel.failover": "5m", "creel.standby": "1m" };
export const CONTINUOUS = { ...PROTECTED, "creel.backup.continuous": "postgres" };
export const SYNCHRONOUS = { ...CONTINUOUS, "creel.backup.synchronous": "true" };

/** The service `db` writes to its volumes on n1, under a held lease. n2 is idle. */
export class FailoverCluster extends Sim {
  constructor(labels: Record<string, string> = PROTECTED, volumes = ["data"]) {
    super();
    this.cluster();
    this.nodes("n1");
    this.start("db", volumes, labels);
    this.nodes("n2");
    this.apply(write([LEASES.put(Lease.fromPartial({ id: "l", nodeId: "n1", volumes, state: "held" }))]));
  }

  /** Starts a service on n1. */
  start(name: string, volumes: string[], labels: Record<string, string> = {}): void {
    const mounts = volumes.map((source) => ({
      type: "volume",
      source,
      target: `/var/lib/postgresql/${source}`,
    }));
    const placement = { constraints: name === "db" ? [] : ["node.id==n1"] };
    const task = aTaskSpec({ container: { image: "postgres", mounts }, placement });
    this.service(name, aServiceSpec(name, 1, { labels, task }));
    this.run(3_000);
  }

  get lease(): Lease {
    return this.view.of(LEASES).get("l") ?? assert.fail("there is no lease");
  }

  get group(): FailoverGroup {
    return (
      failoverGroups(this.view).find(({ volumes }) => volumes.includes("data")) ?? assert.fail("no group")
    );
  }

  get taskId(): string {
    return this.view.recordsOfService("db")[0]?.id ?? assert.fail("there is no task");
  }

  setLease(change: Partial<Lease>): void {
    this.apply(write([LEASES.put({ ...this.lease, ...change })]));
  }

  /** Stores the restore that the lease's failover has begun. */
  setRestore(change: Partial<Operation> = {}): void {
    const restore = Operation.fromPartial({
      id: "1",
      kind: "restore",
      volumes: [{ name: "data" }],
      ...change,
    });
    this.apply(write([OPERATIONS.put(restore)]));
    this.setLease({ operationId: "1" });
  }

  setStatus(change: Partial<NodeStatus>): void {
    this.setNode("n1", { ...(this.view.node("n1")?.status ?? assert.fail()), ...change });
  }

  /** Sets the condition of the disk with n1's data root. */
  setDisk(condition: Place["condition"]): void {
    const { status, description } = this.view.node("n1") ?? assert.fail();
    const places = { places: [{ name: "", condition }] };
    this.setNode("n1", status, NodeDescription.fromPartial({ ...description, places }));
  }

  /** Marks n1 down. `answersPings` is the result of a later test from another node. */
  loseNode(answersPings?: boolean): void {
    this.kill("n1");
    this.settle();
    if (answersPings === undefined) return;
    const testedStatus = this.view.node("n1")?.status?.since;
    this.apply(write([NODE_PROBLEMS.put(NodeProblem.fromPartial({ id: "n1", answersPings, testedStatus }))]));
  }
}
