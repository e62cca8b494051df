import type { Clock } from "@creel/shared";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { RaftStatus } from "node-raft-server";
import { proposalFor } from "../support/requests.ts";
import type { Sim } from "../support/sim.ts";

/** A function that checks a request, applies it, and returns the id of its object. */
export function requester(sim: Sim): (kind: ControlRequest["kind"]) => string {
  const clock = { now: () => sim.now } as Clock;
  return (kind) => {
    const { actions, id } = proposalFor(
      { kind },
      { view: sim.view, raft: {} as RaftStatus, clock, random: sim.random },
    );
    sim.apply(...actions);
    return id;
  };
}
