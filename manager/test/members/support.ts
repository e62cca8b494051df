import { type Members, type ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { FEATURES } from "../../src/all-features.ts";
import { why } from "../../src/diagnostics/why/why.ts";
import { addressedTasks } from "../../src/state/feature-state/mod.ts";
import { acceptsTraffic, type TaskRecord } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";

export const PRIMARY: Members = { check: ["is-primary"], hasPrimary: true };

/** Overrides for the default service: three members with a volume and a primary. */
export interface Change {
  image?: string;
  replicas?: number;
  members?: Members | undefined;
  volume?: boolean;
  spec?: Partial<ServiceSpec>;
}

/** A cluster with the service `db`. */
export class MemberSim extends Sim {
  /** The slots of the healthy members that were told to stop, in that order. */
  readonly stopped: number[] = [];
  /** The lowest number of healthy members left after any such stop. */
  fewest = Number.POSITIVE_INFINITY;

  constructor(nodes = 3, change: Change = {}, seed = 1) {
    super(seed);
    this.cluster();
    this.nodes(...Array.from({ length: nodes }, (_, i) => `n${i + 1}`));
    this.apply(putNetwork(aNetwork("net", "net")));
    this.deploy(change);
    this.run(10_000);
    this.onApply = (view, { tasks }) => {
      for (const { before, after } of tasks.values()) {
        if (!before || !after || !acceptsTraffic(before) || this.dead.has(after.nodeId)) continue;
        if (after.desiredState !== TaskState.TASK_STATE_SHUTDOWN) continue;
        this.stopped.push(after.slot);
        this.fewest = Math.min(this.fewest, view.recordsOfService("db").filter(acceptsTraffic).length);
      }
    };
  }

  deploy(change: Change = {}): void {
    const { image = "db:1", replicas = 3, volume = true } = change;
    const task = aTaskSpec({
      container: { image, mounts: volume ? [{ type: "volume", source: "data", target: "/data" }] : [] },
      networks: [{ target: "net", aliases: ["pg"] }],
      members: "members" in change ? change.members : PRIMARY,
    });
    this.service("db", aServiceSpec("db", replicas, { task, ...change.spec }));
  }

  member(slot: number): TaskRecord {
    const task = this.live("db").find((each) => each.slot === slot);
    if (!task) throw new Error(`db-${slot} does not run`);
    return task;
  }

  /** The member's node reports a result of its check. */
  check(slot: number, checkExit: number): void {
    const task = this.member(slot);
    const updates = [{ taskId: task.id, status: { ...task.toTask().status, checkExit } }];
    this.apply({ kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates } } });
  }

  promote(slot: number): void {
    this.check(slot, 1);
    this.check(slot, 0);
  }

  get addressed(): number[] {
    return this.view
      .services()
      .flatMap((service) => addressedTasks(this.view, service).map(({ slot }) => slot));
  }

  /** The nodes of the running members, by their slots. */
  get homes(): Record<number, string> {
    return Object.fromEntries(this.live("db").map(({ slot, nodeId }) => [slot, nodeId]));
  }

  why(kind: "service" | "node" = "service", id = "db"): string {
    const { causes } = why({ view: this.view, now: this.now, sources: FEATURES }, kind, id);
    return causes.map(({ text }) => text).join("\n");
  }
}
