import { isDeepStrictEqual } from "node:util";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ProxyBackend, ProxyBackends, RoutingEntry } from "@creel/shared/gen/cluster/v1/routes.ts";
import { DASHBOARDS } from "@creel/shared/kinds/dashboard";
import {
  ACME_CERTIFICATES,
  CLUSTER_CERTIFICATES,
  HTTP_SETTINGS,
  httpSettings,
  MAINTENANCES,
  NODE_PAUSES,
  proxyAddress,
} from "@creel/shared/kinds/routes";
import { ANY_HOST, policyOf } from "@creel/shared/policy";
import { nodeAddress } from "../../../cluster/grpc/addresses.ts";
import { holdSeconds } from "../../../orchestration/loops/connection-holds.ts";
import { affectedLostTasks, candidateTasks } from "../../../orchestration/loops/lost-tasks.ts";
import {
  backendsInSleep,
  canarySplit,
  replannedServices,
  updatePlanOf,
} from "../../../state/feature-state/mod.ts";
import { ServiceBackends, tasksOf } from "../../../state/serving/backends.ts";
import { hasMembers } from "../../../state/serving/members.ts";
import {
  acceptsTraffic,
  type ChangeSet,
  hasChangesOf,
  isDown,
  isDrained,
  isReady,
  isShuttingDown,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { proxyCanaryOf } from "./canaries.ts";
import { certificateOf } from "./certificates.ts";
import { canariesChanged, claimsOf, HTTP_PORT, HTTPS_PORT, publisherOf, routesChanged } from "./claims.ts";
import { dashboardBackends, isDashboard } from "./dashboard-route.ts";
import { probeOf } from "./name-check.ts";
import { routeOf, rulesOf } from "./proxy-route.ts";
import { secretsOf } from "./secrets.ts";

type Kind = NonNullable<RoutingEntry["kind"]>;

/** The configuration for all proxies, updated incrementally from the store. It is empty while there are no routes. */
export class RoutingTable {
  /** An entry keeps its object identity until its content changes. */
  readonly entries = new Map<string, RoutingEntry>();
  /** Incremented on every change. */
  version = 0;
  /** The inputs of each entry. An entry is not recomputed while they are identical. */
  readonly #sources = new Map<string, unknown[]>();

  /** Returns whether the table has changed. */
  apply(changes: ChangeSet, view: StoreView): boolean {
    const before = this.version;
    if (changes.full) this.#sources.clear();
    if (changes.full || (this.entries.size > 0 ? concernsRoutes(changes) : routesChanged(changes)))
      this.#rebuild(view);
    if (this.entries.size === 0) return this.version !== before;
    const services = new Set<string>();
    for (const { before, after } of changes.tasks.values()) services.add((after ?? before).serviceId);
    for (const id of replannedServices(changes)) services.add(id);
    for (const { serviceId } of affectedLostTasks(view, changes)) services.add(serviceId);
    for (const id of services) {
      const service = this.entries.has(`backends/${id}`) ? view.service(id) : undefined;
      if (service) this.#set(`backends/${id}`, { $case: "backends", value: backendsOf(service, view) });
    }
    return this.version !== before;
  }

  #rebuild(view: StoreView): void {
    const unused = new Set(this.entries.keys());
    const put = (key: string, sources: unknown[], make: () => Kind) => {
      unused.delete(key);
      if (sources.length > 0 && this.#sources.get(key)?.every((source, i) => source === sources[i])) return;
      this.#sources.set(key, sources);
      this.#set(key, make());
    };
    const { served, byHost } = claimsOf(view);
    for (const [id, claim] of served) {
      const { route, service } = claim;
      const { users } = secretsOf(view, claim.oldSpec ?? service.spec, route);
      const rules = rulesOf(view, claim);
      put(`route/${id}`, [route, users, rules], () => ({
        $case: "route",
        value: routeOf(claim, users, rules),
      }));
      const callees = [rules?.forwardAuth, rules?.errorPage].flatMap(
        (call) => (call && view.service(call.serviceId)) ?? [],
      );
      if (isDashboard(service))
        put(`backends/${service.id}`, [], () => ({ $case: "backends", value: dashboardBackends(view) }));
      else
        for (const each of [service, ...callees])
          put(`backends/${each.id}`, [each, JSON.stringify(proxyCanaryOf(view, each))], () => ({
            $case: "backends",
            value: backendsOf(each, view),
          }));
    }
    for (const host of new Set([...byHost.keys(), ANY_HOST])) {
      const { chain, key } = certificateOf(view, host)?.signed ?? {};
      if (chain && key)
        put(`certificate/${host}`, [chain], () => ({ $case: "certificate", value: { host, chain, key } }));
      const { token, answer } = view.of(ACME_CERTIFICATES).get(host)?.order ?? {};
      if (token && answer)
        put(`challenge/${host}`, [answer], () => ({ $case: "challenge", value: { token, answer } }));
    }
    if (served.size > 0) {
      const ifFree = (port: number) => (publisherOf(view, port) ? 0 : port);
      const { trustedProxies } = httpSettings(view);
      put("settings", [], () => ({
        $case: "settings",
        value: { httpPort: ifFree(HTTP_PORT), httpsPort: ifFree(HTTPS_PORT), trustedProxies },
      }));
      put("probe", [view.cluster().id], () => ({ $case: "challenge", value: probeOf(view.cluster().id) }));
      for (const node of view.nodes()) {
        const pausedUntil = view.of(NODE_PAUSES).get(node.id)?.until ?? 0;
        put(`peer/${node.id}`, [node, pausedUntil], () => peerOf(node, pausedUntil));
      }
    }
    for (const key of unused) {
      this.entries.delete(key);
      this.#sources.delete(key);
      this.version++;
    }
  }

  #set(key: string, kind: Kind): void {
    if (isDeepStrictEqual(this.entries.get(key)?.kind, kind)) return;
    this.entries.set(key, { kind });
    this.version++;
  }
}

function concernsRoutes(changes: ChangeSet): boolean {
  if (changes.services.size + changes.secrets.size + changes.nodes.size > 0 || canariesChanged(changes))
    return true;
  return hasChangesOf(
    changes,
    HTTP_SETTINGS,
    CLUSTER_CERTIFICATES,
    ACME_CERTIFICATES,
    MAINTENANCES,
    NODE_PAUSES,
    DASHBOARDS,
  );
}

function backendsOf(service: Service, view: StoreView): ProxyBackends {
  const records = view.recordsOfService(service.id);
  const serving = tasksOf(new ServiceBackends(service, candidateTasks(view, service)).ofRoutes());
  const { counting, keptTask, abort } = updatePlanOf(view, service);
  const canary = proxyCanaryOf(view, service);
  const isSplit = Boolean(canary?.version);
  const active = new Set([...serving, ...(canarySplit(view, service)?.tasks ?? [])]);
  const hasReadyBackends = serving.length > 0 && serving.every(acceptsTraffic);
  // in a service with members, tasks that get no traffic must not even be listed as out of rotation
  const listsOutOfRotation = hasReadyBackends && !abort && !hasMembers(service);
  const listed = listsOutOfRotation ? records.filter(acceptsTraffic) : [...active];
  const isNew = ({ specVersion }: TaskRecord) => specVersion === service.specVersion;
  const ports = listed.every(isNew) ? {} : earlierPorts(service);
  const tasks = listed.map(
    (task): ProxyBackend => ({
      id: task.id,
      nodeId: task.nodeId,
      // nothing that a canary fails at is retried on the old version
      onProbation: counting !== 0 && !isSplit && isNew(task),
      ports: isNew(task) ? {} : ports,
      version: task.specVersion,
      ...(!active.has(task) && { standby: true, assetsOnly: task.id === keptTask }),
    }),
  );
  const mode = service.spec?.mode;
  const hasReplicas = !service.stopped && (mode?.$case !== "replicated" || mode.value.replicas > 0);
  const awaited = hasReplicas || records.some(isWanted);
  return {
    serviceId: service.id,
    tasks: tasks.sort((a, b) => (a.id < b.id ? -1 : 1)),
    // 0 would stop the counting, which the deployments of other services need
    probation: counting || 1,
    holdSeconds: awaited ? holdSeconds(service) : 0,
    ...backendsInSleep(view, service),
    ...(canary && { canary }),
  };
}

/** The previous spec's port for each route whose port has changed. Old tasks still listen there. */
function earlierPorts(service: Service): Record<string, number> {
  const current = new Map(policyOf(service.spec).routes.map(({ id, port }) => [id, port]));
  const moved = policyOf(service.previousSpec).routes.filter(
    ({ id, port, redirect }) => !redirect && current.has(id) && current.get(id) !== port,
  );
  return Object.fromEntries(moved.map(({ id, port }) => [id, port]));
}

function peerOf(node: Node, pausedUntil: number): Kind {
  const addr = proxyAddress(nodeAddress(node));
  const key = node.description?.proxyKey ?? "";
  const isLeaving = isDrained(node) || (isReady(node) && isShuttingDown(node));
  return {
    $case: "peer",
    value: {
      nodeId: node.id,
      addr,
      key,
      isDrained: isLeaving,
      pausedUntil,
      ...(isDown(node) && { isDown: true }),
    },
  };
}
