import { FEATURES } from "../../src/all-features.ts";
import { healthOf, statusOf } from "../../src/diagnostics/status/health.ts";
import { Sim } from "../support/sim.ts";
import { aNode, putNode } from "../support/specs.ts";

/** A cluster of the managers m1 (which leads) to m3, and the worker w. */
export class Cluster extends Sim {
  leaderId = "m1";

  constructor() {
    super();
    this.cluster();
    for (const raftId of [1, 2, 3])
      this.apply(putNode(aNode(`m${raftId}`, { manager: { raftId, addr: `m${raftId}:2377` } })));
    this.nodes("w");
  }

  raftHealth(selfId = "m1") {
    return {
      selfId,
      leaderId: this.leaderId,
      leaderlessSince: 0,
      isReachable: (id: string) => !this.dead.has(id),
    };
  }

  health() {
    return healthOf({ view: this.view, now: this.now, sources: FEATURES }, this.raftHealth());
  }

  status() {
    return statusOf(this.health());
  }

  /** "SEVERITY KIND: SUMMARY" for each problem. */
  problems(): string[] {
    return this.status().Problems.map(({ Severity, Kind, Summary }) => `${Severity} ${Kind}: ${Summary}`);
  }
}
