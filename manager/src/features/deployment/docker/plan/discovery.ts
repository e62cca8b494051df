// Points proxies that discover their sites through Docker's socket at Creel's socket, during the migration and in later
// deployments.

import type { MigrationPlan } from "@creel/shared/gen/cluster/v1/docker.ts";
import { Placement, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DOCKER_ORIGINS } from "@creel/shared/kinds/docker";
import { policyOf } from "@creel/shared/policy";
import { portName, type StoreView } from "../../../../state/store/mod.ts";
import { socketText } from "../guard.ts";
import type { MigrationDraft } from "./draft.ts";
import { WEB_PORTS } from "./traffic.ts";

const PROXY_IMAGE = /traefik|caddy|nginx-proxy|docker-gen|acme-companion|socket-proxy/;

/** Other users of the socket, such as a CI runner, may really mean Docker. */
function isProxy(spec: ServiceSpec): boolean {
  const hasWebPort = (spec.endpoint?.ports ?? []).some((port) => WEB_PORTS.includes(portName(port)));
  return (
    (hasWebPort || PROXY_IMAGE.test(spec.task.container.image)) && !policyOf(spec).data.isSharedWithDocker
  );
}

function isDiscovered({ task: { container } }: ServiceSpec): boolean {
  return [...Object.keys(container.labels), ...container.env].some((text) =>
    /^(traefik\.|caddy|VIRTUAL_HOST=)/.test(text),
  );
}

/** Decides which services get Creel's socket. `isSupported`: all nodes have a release that can do so. */
export function planDiscovery(drafts: MigrationDraft[]): void {
  for (const draft of drafts)
    for (const [nodeId, { sockets, ownSocket }] of draft.surveys.byNode)
      for (const spec of draft.specs)
        for (const { source } of spec.task.container.mounts.filter((each) => sockets.includes(each.source))) {
          if (!ownSocket || !isProxy(spec)) {
            draft.risks.add(socketText(spec.name, source, draft.hostname(nodeId)));
            continue;
          }
          if (!draft.replicas.some((each) => each.nodeId === nodeId)) continue;
          draft.plan.sockets[source] = ownSocket;
          draft.lines.add(`give ${spec.name} Creel's API socket in place of ${source}`);
          if (draft.swarm) continue;
          for (const { plan } of drafts) plan.discoveryNodeId = nodeId;
          draft.lines.add(`keep ${spec.name} and its sites on ${draft.hostname(nodeId)}`);
        }
}

/** The plan that migrated the stack from Docker. Undefined if the stack has returned to Docker. */
export function originOf(view: StoreView, stack: string): MigrationPlan | undefined {
  const origin = view.of(DOCKER_ORIGINS).get(stack);
  if (!origin?.plan || origin.returned) return undefined;
  // Drop the pin if its node was removed.
  return { ...origin.plan, discoveryNodeId: view.node(origin.plan.discoveryNodeId ?? "")?.id };
}

/** Swaps the socket mount. The socket lists only local containers, so unconstrained proxies and sites are pinned to its node. */
export function withDiscovery(given: ServiceSpec, plan: MigrationPlan | undefined): ServiceSpec {
  if (!plan) return given;
  const spec = ServiceSpec.fromPartial(given);
  const { container, placement } = spec.task;
  const sockets = container.mounts.filter(
    ({ source }) => isProxy(given) && Object.hasOwn(plan.sockets, source),
  );
  for (const mount of sockets) mount.source = plan.sockets[mount.source] ?? mount.source;
  if (plan.discoveryNodeId && !placement?.constraints.length && (sockets.length > 0 || isDiscovered(given)))
    spec.task.placement = Placement.fromPartial({
      ...placement,
      constraints: [`node.id==${plan.discoveryNodeId}`],
    });
  return spec;
}
