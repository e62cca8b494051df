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

/** The state and dependencies available to a request handler. */
export interface RequestContext {
  view: StoreView;
  raft: RaftStatus;
  clock: Clock;
  random: Random;
  checks: readonly RequestChecks[];
}

/** Admission hooks by which a feature validates or mutates requests. A hook throws to reject the request. */
export interface RequestChecks {
  /** Mutates a spec before `checkService`. Must be idempotent. */
  fitService?(spec: ServiceSpec, view: StoreView): AdjustedSpec;
  /** Validates the spec in its stored form. Returns warnings. */
  checkService?(spec: ServiceSpec, existing: Service | undefined, context: RequestContext): string[];
  /** As `fitService`, for a deployment's services before they are compared with the stored ones. */
  fitDeployment?(content: StackContent, request: Deploy, view: StoreView): StackContent;
  /** Adds to the proposal that stores a deployment. */
  extendDeployment?(proposal: Proposal, request: Deploy, context: RequestContext): Proposal;
  /** Whether the stack's next deployment must wait. Throwing fails the deployment. */
  holdDeployment?(view: StoreView, stack: string): boolean;
  checkSecretValue?(id: string, value: Uint8Array, view: StoreView): void;
  checkSecretRemoval?(id: string, view: StoreView): void;
  /** Blocks the procedure's current step for as long as it returns a reason to wait. */
  holdStep?(procedure: Procedure, view: StoreView, now: Millis): StepHold | undefined;
}

/** The reason why a step must wait, or a warning that does not block it. */
export type StepHold = string | { warning: string };

/** A spec as adjusted by a feature, with warnings for the user. */
export interface AdjustedSpec {
  spec: ServiceSpec;
  warnings: string[];
}

type Kind = NonNullable<ControlRequest["kind"]>;

/** The leader's handler for one kind of request. */
export interface Handler<T> {
  /** Checks the request against the state, and returns the actions that carry it out. */
  propose(request: T, context: RequestContext): Proposal;
  /** The feature that introduced this kind of request, if the previous release lacks it. */
  needs?: Feature;
  /** Whether to retry the request after a version conflict. */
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

/** Adds writes to the proposal. All of its writes are applied atomically. */
export function withWrites(proposal: Proposal, writes: ObjectWrite[]): Proposal {
  if (writes.length === 0) return proposal;
  const own = proposal.actions.flatMap(({ kind }) =>
    kind?.$case === "writeObjects" ? kind.value.writes : [],
  );
  const others = proposal.actions.filter(({ kind }) => kind?.$case !== "writeObjects");
  return { ...proposal, actions: [write([...own, ...writes]), ...others] };
}
