import type { Clock, Logger, Millis, Plan, Random, Why } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { IdentitySource, NodeConnector, NodeServer } from "@creel/shared/tls";
import type { RaftServer } from "node-raft-server";
import type { Handlers, RequestChecks } from "./control/proposal.ts";
import type { WriteCheck } from "./control/writes.ts";
import type { Monitor } from "./diagnostics/status/monitor.ts";
import type { StatusSource } from "./diagnostics/status/services.ts";
import type { Controller } from "./orchestration/controllers/controller.ts";
import type { NamedLoop } from "./orchestration/loops/mod.ts";
import type { Replica } from "./state/replica/replica.ts";
import type { Store, StoreView } from "./state/store/mod.ts";

/** All that the core knows of a feature. `Needs` is what it uses of `ManagerDependencies`. */
export interface ManagerFeature<Needs = unknown> extends RequestChecks, StatusSource {
  requests?: Handlers;
  /** Actions that follow those of a user's request to the core, in the same log entry. */
  afterRequest?(request: ControlRequest, actions: Action[], view: StoreView): Action[];
  /** The stored kinds that the request `writeObjects` may change. */
  writes?: WriteCheck[];
  /** Loops that come before the core's, so that in a round they change a service before those can. */
  firstLoops?(options: LoopOptions): NamedLoop[];
  loops?(options: LoopOptions): NamedLoop[];
  /** By their names. Each term of leadership starts with new ones. */
  controllers?(parts: ManagerParts & Needs): Record<string, Controller>;
  /** For `creel why route`. */
  explainHost?(view: StoreView, host: string, now: Millis): HostExplanation | undefined;
  /** For a plan. */
  routeChanges?(before: StoreView, after: StoreView): Plan["routes"];
  /** Makes the object that answers the REST API on each manager. */
  serve?(parts: ManagerParts & Needs & HostExplainers): object;
}

/** What a feature knows about a host name. */
export type HostExplanation = Pick<Why, "summary" | "causes">;

/** The features, for the one that serves `creel why route`. */
export interface HostExplainers {
  explainers: readonly Pick<ManagerFeature, "explainHost">[];
}

/** What loops are made with. */
export interface LoopOptions {
  /** In a plan, loops are left out whose work is no consequence of a change. */
  planning: boolean;
  checks: readonly RequestChecks[];
}

/** What a manager gives its features. */
export interface ManagerParts {
  replica: Replica;
  raft: RaftServer;
  monitor: Monitor;
  identity: IdentitySource;
  peers: NodeConnector;
  /** For a feature's own gRPC service. */
  server: NodeServer;
  /** Whether the cluster had no leader between this manager's start and its election. */
  leadsAfterOutage(): boolean;
  /** Runs the loops on a fork of the store. */
  rehearse(store: Store): Rehearsal;
  control(request: ControlRequest): Promise<ControlReply>;
  /** The leader comes first. */
  managers(): { addr: string }[];
  why(view: StoreView, kind: Why["kind"], id: string): Why;
  /** Aborts when the manager stops. */
  stopped: AbortSignal;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** A simulated cluster. */
export interface Rehearsal {
  readonly view: StoreView;
  apply(actions: Action[]): unknown;
  /** Lets the loops do what needs no waiting. */
  settle(): Promise<void>;
  /** Marks the node as down, and settles. */
  loseNode(node: Node): Promise<void>;
}
