import { append, CreelError, isCreelError, type Plan } from "@creel/shared";
import type { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { RaftStatus } from "node-raft-server";
import { maxWaitingTasks } from "../../orchestration/loops/fill-slots.ts";
import { strandedSleepers, unenforcedInTasks } from "../../orchestration/scheduler/mod.ts";
import { isWanted, type Store, type StoreView } from "../../state/store/mod.ts";
import { proposalFor } from "../requests.ts";
import { differences, unplaced } from "./difference.ts";
import { DryRun, type DryRunEnvironment } from "./dry-run.ts";
import { busyNodes, simulateNodeLosses } from "./node-loss.ts";

/** A plan: `control` applies requests to a fork of the store, `finish` returns what they would change. */
export class ChangePlan {
  readonly #before: StoreView;
  readonly #dryRun: DryRun;
  readonly #raft: RaftStatus;
  readonly #environment: DryRunEnvironment;
  readonly #warnings: string[] = [];

  constructor(store: Store, raft: RaftStatus, environment: DryRunEnvironment) {
    this.#before = store.view();
    this.#dryRun = new DryRun(store, environment);
    this.#raft = raft;
    this.#environment = environment;
  }

  /** The state with the requests so far, before the loops have reacted to them. */
  view(): StoreView {
    return this.#dryRun.view;
  }

  /**
   * Applies a request; throws the error with which the managers would refuse it. Several updates of a service may all name
   * the version from before the plan.
   */
  control(request: ControlRequest): ControlReply {
    try {
      return this.#apply(request);
    } catch (error) {
      if (!isCreelError(error, "published_port_taken")) throw error;
      // a port that an earlier request has released is free once the loops have run
      this.#dryRun.runRound();
      return this.#apply(request);
    }
  }

  #apply(request: ControlRequest): ControlReply {
    const { clock, random, features } = this.#environment;
    const context = { view: this.view(), raft: this.#raft, clock, random };
    const { actions, id, warnings } = proposalFor(this.#withCurrentVersion(request), context, features);
    const [refusal] = this.#dryRun.apply(actions);
    if (refusal) throw new CreelError(refusal.code, refusal.params);
    append(this.#warnings, warnings);
    return { id, index: this.view().index, warnings, moves: [] };
  }

  #withCurrentVersion(request: ControlRequest): ControlRequest {
    if (request.kind?.$case !== "updateService") return request;
    const { value } = request.kind;
    if (value.version !== this.#before.service(value.id)?.meta?.version) return request;
    const version = this.view().service(value.id)?.meta?.version ?? 0;
    return { kind: { $case: "updateService", value: { ...value, version } } };
  }

  /** Runs the loops until the cluster has settled, and compares it with the state before. */
  async finish(checksNodeLoss = true): Promise<Plan> {
    const complete = await this.#dryRun.runToEnd();
    const after = this.view();
    const services = differences(this.#before, after);
    const changed = new Set(services.filter(({ change }) => change !== "none").map(({ id }) => id));
    const waiting = new Set(unplaced(this.#before).map((task) => task.id));
    const truncationWarnings = [...changed].flatMap((id) => missingTasksText(after, id) ?? []);
    const unenforced = unenforcedInTasks(after);
    const fits =
      truncationWarnings.length === 0 &&
      !services.some(({ id }) => strandedSleepers(after).has(id)) &&
      unplaced(after).every((task) => waiting.has(task.id) && !changed.has(task.serviceId));
    const nodeLosses = checksNodeLoss
      ? await simulateNodeLosses(this.#dryRun, this.#environment.clock)
      : { fits: true, checked: 0, nodes: busyNodes(after).length, losses: [] };
    return {
      index: this.#before.index,
      at: this.#environment.clock.now(),
      services,
      routes: this.#environment.features.flatMap(
        (feature) => feature.routeChanges?.(this.#before, after) ?? [],
      ),
      nodeNames: namesOf(this.#before),
      fits,
      withoutANode: { ...nodeLosses, fits: fits && nodeLosses.fits },
      complete,
      warnings: [
        ...this.#warnings,
        ...truncationWarnings,
        ...[...changed]
          .flatMap((id) => unenforced.get(id) ?? [])
          .filter((text) => !this.#warnings.includes(text)),
      ],
      unenforcedLimits: new Map(
        [...unenforced].map(([id, texts]) => [after.service(id)?.spec.name ?? "", texts]),
      ),
    };
  }
}

/** Warns that the plan is incomplete if a service has reached its limit of pending tasks. */
function missingTasksText(view: StoreView, id: string): string | undefined {
  const service = view.service(id);
  const mode = service?.spec?.mode;
  if (!service || mode?.$case !== "replicated" || mode.value.replicas <= maxWaitingTasks(service))
    return undefined;
  const count = view.recordsOfService(id).filter(isWanted).length;
  if (count >= mode.value.replicas) return undefined;
  return `service ${service.spec.name} has ${mode.value.replicas} replicas: the plan shows only the first ${count}`;
}

function namesOf(view: StoreView): Record<string, string> {
  return Object.fromEntries(view.nodes().map((node) => [node.id, hostnameOf(node)]));
}
