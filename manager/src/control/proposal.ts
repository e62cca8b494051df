import type { Clock, Millis, Random } from "@creel/shared";
import type { Feature } from "@creel/shared/features";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ControlRequest, ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Move, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { Deploy, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import type { RaftStatus } from "node-raft-server";
import type { StoreView } from "../state/store/mod.ts";

/** What a request is checked against and carried out with. */
export interface RequestContext {
  view: StoreView;
  raft: RaftStatus;
  clock: Clock;
  random: Random;
  checks: readonly RequestChecks[];
}

/** What a feature demands of the core's requests. Each check throws to refuse. */
export interface RequestChecks {
  /** Changes a spec before it is checked. A spec that it has returned must stay as it is. */
  fitService?(spec: ServiceSpec, view: StoreView): Fitted;
  /** `spec` is as it will be stored. Returns warnings. */
  checkService?(spec: ServiceSpec, existing: Service | undefined, context: RequestContext): string[];
  /** As `fitService`, for a deployment's services before they are compared with the stored ones. */
  fitDeployment?(content: StackContent, request: Deploy, view: StoreView): StackContent;
  /** Adds to the proposal that stores a deployment. */
  extendDeployment?(proposal: Proposal, request: Deploy, context: RequestContext): Proposal;
  /** Whether the stack's next deployment must not begin yet. An error makes it fail. */
  holdDeployment?(view: StoreView, stack: string): boolean;
  checkSecretValue?(id: string, value: Uint8Array, view: StoreView): void;
  checkSecretRemoval?(id: string, view: StoreView): void;
  /** Keeps the procedure's current step from beginning, for as long as it returns what that has to wait for. */
  holdStep?(procedure: Procedure, view: StoreView, now: Millis): StepHold | undefined;
}

/** What a step waits for, or a warning with which it begins. */
export type StepHold = string | { warning: string };

/** A spec as a feature wants it, and what its user should know of that. */
export interface Fitted {
  spec: ServiceSpec;
  warnings: string[];
}

type Kind = NonNullable<ControlRequest["kind"]>;

/** How the leader carries out one kind of request. */
export interface Handler<T> {
  /** Checks the request against the state, and returns the actions that carry it out. */
  propose(request: T, context: RequestContext): Proposal;
  /** For a request that a supported older release lacks: what the managers must know before it is accepted. */
  needs?: Feature;
  /** Whether it is checked again if the cluster has changed an object between the check and the change. */
  retries?: boolean;
}

/** Handlers by the names of their requests in control.proto. */
export type Handlers = { [K in Kind as K["$case"]]?: Handler<K["value"]> };

/** The result of a checked request: actions to propose as one log entry, and the id of the object. */
export interface Proposal {
  actions: Action[];
  id: string;
  warnings: string[];
  /** Only for a rebalance: the tasks that move. */
  moves?: Move[];
}

/** The proposal with further writes. All of its writes are then made, or none. */
export function withWrites(proposal: Proposal, writes: ObjectWrite[]): Proposal {
  if (writes.length === 0) return proposal;
  const own = proposal.actions.flatMap(({ kind }) =>
    kind?.$case === "writeObjects" ? kind.value.writes : [],
  );
  const others = proposal.actions.filter(({ kind }) => kind?.$case !== "writeObjects");
  return { ...proposal, actions: [write([...own, ...writes]), ...others] };
}
