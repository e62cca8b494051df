import { CreelError, invalid, newId } from "@creel/shared";
import type { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  type NetworkAttachmentConfig,
  type PortConfig,
  Service,
  type ServiceSpec,
  UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostAccessOf } from "@creel/shared/host-access";
import { MANAGED_PARTS } from "@creel/shared/spec-differences";
import { putService, restoredSpec } from "../orchestration/loops/actions.ts";
import { withMovedPorts } from "../orchestration/loops/readiness/moved-ports.ts";
import { findUnaffectedTasks } from "../orchestration/loops/updater/unaffected-tasks.ts";
import { unenforcedInSpec, unfitOf } from "../orchestration/scheduler/mod.ts";
import { changesLimitsInPlace } from "../state/feature-state/mod.ts";
import { applyScalingRule, scalingAfter } from "../state/feature-state/scaling-rule.ts";
import {
  findPortClash,
  isIngress,
  listenersOn,
  portName,
  type StoreView,
  withRequestedPorts,
} from "../state/store/mod.ts";
import { withAwaitedPorts } from "./awaited-ports.ts";
import { keptRollbackTarget, keptUpdateState, withStoredNotation } from "./kept-parts.ts";
import { withOneModePerPort } from "./port-modes.ts";
import type { AdjustedSpec, Proposal, RequestContext } from "./proposal.ts";
import { hasPinnedRevisions, pinReferences, withRevisionsOf } from "./references.ts";
import { checkServiceSpec } from "./service-spec.ts";
import { checkInterfaces, checkStackReferences } from "./task-options.ts";
import { checkServiceTemplates } from "./templates.ts";

/** Creates a service. */
export function createService(spec: ServiceSpec, context: RequestContext): Proposal {
  const { view, random, checks } = context;
  checkServiceSpec(spec);
  checkServiceTemplates(spec);
  if (view.serviceByName(spec.name)) throw new CreelError("service_name_taken", { name: spec.name });
  checkHostAccess(spec, undefined, view);
  const adjusted = adjustSpec(applyScalingRule(spec, spec, "declared"), context);
  const { spec: resolved, warnings } = withOneModePerPort(resolveSpec(adjusted.spec, view));
  const featureWarnings = checks.flatMap((each) => each.checkService?.(resolved, undefined, context) ?? []);
  checkPublishedPorts("", resolved, view);
  if (publishesOnInternal(resolved, view))
    throw invalid(
      "ports cannot be published in host mode, because all networks of the service are internal: use mode=ingress, or a network that is not internal",
    );
  const service: Service = { ...Service.fromPartial({ id: newId(random) }), spec: resolved };
  return {
    actions: [putService(service)],
    id: service.id,
    warnings: [...adjusted.warnings, ...warnings, ...featureWarnings, ...nodeWarnings(view, service)],
  };
}

/** Changes the spec of a service, or rolls it back to the previous spec. */
export function updateService(request: UpdateService, context: RequestContext): Proposal {
  const { view, clock, checks } = context;
  const existing = view.service(request.id);
  if (!existing) throw new CreelError("no_such_service", { id: request.id });
  if (request.version !== existing.meta?.version) throw new CreelError("out_of_sequence");
  const requested = request.rollback ? restoredSpec(existing, request.skipScaling) : request.spec;
  if (!requested)
    throw invalid(
      request.rollback ? `service ${request.id} does not have a previous spec` : "spec is missing",
    );
  checkServiceSpec(requested);
  checkServiceTemplates(requested, [existing.spec, existing.previousSpec, existing.rollbackTarget?.spec]);
  if (requested.name !== existing.spec?.name) {
    throw new CreelError("unsupported", { message: "renaming services is not supported" });
  }
  if (requested.mode?.$case !== existing.spec.mode?.$case) {
    throw new CreelError("unsupported", {
      message: `service mode change is not allowed: remove the service with creel service rm ${requested.name}, and create or deploy it again`,
    });
  }
  checkHostAccess(requested, existing.spec, view);
  const intent = request.rollback ? undefined : request.replicas;
  const adjusted = adjustSpec(applyScalingRule(requested, existing.spec, intent), context);
  const complete = resolveSpec(withRequestedPorts(adjusted.spec), view);
  const pinned = hasPinnedRevisions(requested) ? complete : withRevisionsOf(existing.spec, complete, view);
  const oneMode = withOneModePerPort(withStoredNotation(pinned, existing.spec), existing.spec);
  const { spec: resolved, warnings } = withAwaitedPorts(existing.id, oneMode.spec, view);
  const featureWarnings = checks.flatMap((each) => each.checkService?.(resolved, existing, context) ?? []);
  checkPublishedPorts(existing.id, resolved, view);
  const scaling = scalingAfter(existing, resolved, intent === "set", clock.now());
  const kept = request.rollback ? {} : keptUpdateState(view, existing, resolved);
  const service: Service = {
    ...existing,
    spec: resolved,
    previousSpec: existing.spec,
    ...kept,
    rollbackTarget: keptRollbackTarget(existing, resolved, request.rollback),
    scaling,
    stopped: undefined,
  };
  const rollback = request.rollback && !existing.jobStatus;
  const rollbackStatus = rollback
    ? UpdateStatus.fromPartial({
        state: "rollback_started",
        message: "manually requested rollback",
        startedAt: clock.now(),
      })
    : undefined;
  const updateStatus = withMovedPorts(
    view,
    existing,
    resolved,
    clock.now(),
    rollbackStatus ?? kept.updateStatus,
  );
  return {
    actions: [putService(service, updateStatus)],
    id: existing.id,
    warnings: [
      ...adjusted.warnings,
      ...oneMode.warnings,
      ...inPlaceNotes(view, existing, service),
      ...warnings,
      ...featureWarnings,
      ...nodeWarnings(view, service),
    ],
  };
}

/** Removes a service; the loops stop its tasks. */
export function removeService(id: string, { view }: RequestContext): Proposal {
  if (!view.service(id)) throw new CreelError("no_such_service", { id });
  return { actions: [{ kind: { $case: "removeService", value: id } }], id, warnings: [] };
}

function inPlaceNotes(view: StoreView, before: Service, after: Service): string[] {
  const { name } = after.spec;
  if (!changesLimitsInPlace(view, before.spec.task, after.spec, [...MANAGED_PARTS, "credentials"])) return [];
  // the store has yet to give the new spec its version
  const ids = findUnaffectedTasks(view, { ...after, specVersion: -1 });
  return ids.length > 0
    ? [
        `service ${name} gets its new limits without a restart: if its program sizes itself at its start, run creel service restart ${name}`,
      ]
    : [];
}

function nodeWarnings(view: StoreView, service: Service): string[] {
  const unfit = unfitOf(view, service);
  return unfit
    ? [`service ${service.spec.name} has no task yet: ${unfit.text}`]
    : unenforcedInSpec(view, service);
}

/** Runs every feature's `fitService` hook on the spec, accumulating warnings. */
function adjustSpec(given: AdjustedSpec, { view, checks }: RequestContext): AdjustedSpec {
  return checks.reduce((before, each) => {
    const after = each.fitService?.(before.spec, view);
    return after ? { spec: after.spec, warnings: [...before.warnings, ...after.warnings] } : before;
  }, given);
}

/** Completes the spec for the store: networks by id, secrets and configs with their revision, ports with defaults. */
function resolveSpec(spec: ServiceSpec, view: StoreView): ServiceSpec {
  checkStackReferences(spec, view);
  checkInterfaces(spec);
  const networks = spec.task.networks.map((network) => ({ ...network, target: networkId(network, view) }));
  const endpoint = spec.endpoint && { ...spec.endpoint, ports: spec.endpoint.ports.map(withDefaults) };
  return { ...spec, task: pinReferences({ ...spec.task, networks }, view), endpoint };
}

function networkId({ target }: NetworkAttachmentConfig, view: StoreView): string {
  const network = view.network(target) ?? view.networkByName(target);
  if (!network) throw new CreelError("no_such_network", { id: target });
  if (network.spec?.ingress) {
    throw invalid(`Service cannot be explicitly attached to the ingress network "${network.spec.name}"`);
  }
  return network.id;
}

function withDefaults(port: PortConfig): PortConfig {
  return { ...port, protocol: port.protocol || "tcp", publishMode: port.publishMode || "ingress" };
}

/** Whether the service publishes host-mode ports although all of its networks are internal. */
function publishesOnInternal({ task, endpoint }: ServiceSpec, view: StoreView): boolean {
  const networks = task?.networks ?? [];
  return (
    networks.length > 0 &&
    networks.every(({ target }) => view.network(target)?.spec?.internal) &&
    (endpoint?.ports.some(({ publishMode }) => publishMode === "host") ?? false)
  );
}

/** Rejects options that grant root on the nodes, unless the cluster allows them or the service has them already. */
function checkHostAccess(spec: ServiceSpec, existing: ServiceSpec | undefined, view: StoreView): void {
  if (view.cluster().spec?.allowHostAccess) return;
  const known = hostAccessOf(existing?.task?.container);
  const options = hostAccessOf(spec.task?.container).filter((option) => !known.includes(option));
  if (options.length > 0) throw new CreelError("host_access_denied", { options: options.join(", ") });
}

/** Rejects a newly published port if a host process on some node already listens on it. */
function checkListeners(id: string, spec: ServiceSpec, view: StoreView): void {
  const existing = view.service(id)?.spec?.endpoint?.ports ?? [];
  for (const port of spec.endpoint?.ports ?? []) {
    if (existing.some((other) => portName(other) === portName(port))) continue;
    const [first, ...others] = listenersOn(view, port);
    if (!first) continue;
    const nodes = [first, ...others].slice(0, MAX_NODES_NAMED).map(({ hostname }) => hostname);
    throw new CreelError("port_of_program", {
      port: portName(port),
      program: first.program || "another program",
      nodes: nodes.join(", "),
    });
  }
}

const MAX_NODES_NAMED = 3;

function checkPublishedPorts(id: string, spec: ServiceSpec, view: StoreView): void {
  if (spec.endpoint?.ports.some(isIngress) && !view.ingressNetwork()) {
    throw invalid("service needs ingress network, but no ingress network is present");
  }
  // without ports, a request does not depend on the other services, and need not wait for their changes
  if (!spec.endpoint?.ports.length) return;
  const clash = findPortClash(view.services(), id, spec, { ingressOnly: false, view });
  if (clash) throw new CreelError("published_port_taken", clash);
  checkListeners(id, spec, view);
}
