import type { Millis, Plan, Why } from "@creel/shared";
import type { Action, StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Recovery } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { CoreContext } from "./cluster/context.ts";
import type { Handlers, RequestChecks } from "./control/proposal.ts";
import type { WriteCheck } from "./control/writes.ts";
import type { Monitor } from "./diagnostics/status/monitor.ts";
import type { StatusSource } from "./diagnostics/status/services.ts";
import type { Controller } from "./orchestration/controllers/controller.ts";
import type { NamedLoop } from "./orchestration/loops/mod.ts";
import type { PlacementHooks } from "./orchestration/scheduler/hooks.ts";
import type { StoredTimes } from "./state/clock/rewind.ts";
import type { Store, StoreView } from "./state/store/mod.ts";

/** The hooks by which a feature extends the core. `Dependencies` is the subset of `ManagerDependencies` that it uses. */
export interface ManagerFeature<Dependencies = unknown> extends RequestChecks, PlacementHooks, StatusSource {
  requests?: Handlers;
  /** Returns actions to append to a core request's actions, in the same log entry. */
  afterRequest?(request: ControlRequest, actions: Action[], view: StoreView): Action[];
  /** The stored kinds that the request `writeObjects` may change. */
  writes?: WriteCheck[];
  /** The times in the feature's records that the leader rewinds after its clock has jumped back. */
  storedTimes?: StoredTimes[];
  /** Called with every record of a cluster that is restored from a backup. Returns the record to keep, or undefined to drop it. */
  restoreRecord?(object: StoredObject, recovery: Recovery): StoredObject | undefined;
  /** Loops that run before the core's, so that their changes to a service take precedence within a round. */
  firstLoops?(options: LoopOptions): NamedLoop[];
  loops?(options: LoopOptions): NamedLoop[];
  /** Creates the feature's controllers, by name. Called for each leadership term. */
  controllers?(context: ManagerContext & Dependencies): Record<string, Controller>;
  /** For `creel why route`. */
  explainHost?(view: StoreView, host: string, now: Millis): HostExplanation | undefined;
  /** The route changes to show in a plan. */
  routeChanges?(before: StoreView, after: StoreView): Plan["routes"];
  /** Creates the object that serves the feature's REST API on each manager. */
  serve?(context: ManagerContext & Dependencies & HostExplainers): object;
}

/** The features as the core gets them: with every hook that needs no dependencies. */
export type Features = readonly Omit<ManagerFeature, "controllers" | "serve">[];

/** A feature's explanation of a host name's state. */
export type HostExplanation = Pick<Why, "summary" | "causes">;

/** Gives the feature that serves `creel why route` access to every `explainHost` hook. */
export interface HostExplainers {
  explainers: readonly Pick<ManagerFeature, "explainHost">[];
}

export interface LoopOptions {
  /** True in a dry run, which omits loops whose work does not result from the planned change. */
  isDryRun: boolean;
  checks: readonly RequestChecks[];
}

/** The manager's components that are available to features. */
export interface ManagerContext extends CoreContext {
  monitor: Monitor;
  /** Whether the cluster had no leader between this manager's start and its election. */
  leadsAfterOutage(): boolean;
  /** Runs the loops on a fork of the store. */
  rehearse(store: Store): ClusterSimulation;
  control(request: ControlRequest): Promise<ControlReply>;
  /** The leader comes first. */
  managers(): { addr: string }[];
  why(view: StoreView, kind: Why["kind"], id: string): Why;
}

/** A simulated cluster. */
export interface ClusterSimulation {
  readonly view: StoreView;
  apply(actions: Action[]): unknown;
  /** Runs the loops until only work that has to wait remains. */
  settle(): Promise<void>;
  /** Marks the node as down, and settles. */
  loseNode(node: Node): Promise<void>;
}
