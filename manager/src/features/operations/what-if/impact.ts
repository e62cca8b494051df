// Computes the impact of a node failure on each service, volume and site.

import type { Millis } from "@creel/shared";
import type { DataImpact, NodeFailure, Outcome, ServiceImpact, SiteImpact } from "@creel/shared/api/failover";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { withoutDigest } from "@creel/shared/image-reference";
import { leaseTermMs } from "@creel/shared/leases";
import { hostnameOf } from "@creel/shared/node-name";
import { policyOf } from "@creel/shared/policy";
import { restartConditionOf } from "@creel/shared/stack";
import {
  acceptsTraffic,
  isJob,
  isLive,
  isPerNode,
  type StoreView,
  stackOf,
} from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { failoverGroups, leaseOf } from "../../data/failover/policy.ts";
import { type Blocker, bestSource, missingCopyAdvice, quorumAdvice } from "../../data/failover/readiness.ts";
import { standbyGroupOf } from "../../data/standby/groups.ts";
import { followedHost } from "../../network/dns/hosts.ts";
import { type Claim, claimsOf } from "../../network/sites/claims.ts";
import { isDashboard } from "../../network/sites/dashboard-route.ts";
import { allInstances } from "../../volume-inventory/instances.ts";
import { continuousOf, writersOf } from "../../volume-inventory/labels.ts";
import { formatVolumeName, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { type FailureSimulation, NEEDS_CAPACITY } from "./simulation.ts";

const BY_SEVERITY: Outcome[] = ["down", "fails over", "restarts", "stays up"];
const ADD_COPY = "add the label creel.standby, or for PostgreSQL creel.backup.continuous";

/** Compares the current cluster with its simulated state after the failure. */
export function impactOf(view: StoreView, node: Node, after: FailureSimulation, now: Millis): NodeFailure {
  const instances = allInstances(view).filter(
    (each) => each.nodeId === node.id && each.services.some((service) => !isPerNode(service)),
  );
  const leased = new Set(
    failoverGroups(view)
      .filter((group) => leaseOf(view, group))
      .flatMap((group) => group.instances.flatMap(({ services, name }) => writersOf(services, name))),
  );
  const impacts = new Map<Service, ServiceImpact>();
  for (const service of view.services().filter((each) => !isJob(each))) {
    const own = instances.filter(({ services }) => services.includes(service));
    const impact: Omit<ServiceImpact, "Name"> | undefined =
      !after.hasMajority && leased.has(service)
        ? {
            Outcome: "down",
            Reason: "its failover lease expires without a majority of managers",
            Fix: quorumAdvice(view),
          }
        : serviceImpact(view, node, after, service, own);
    if (impact) impacts.set(service, { Name: service.spec.name, ...impact });
  }
  const Services = [...impacts.values()].sort(bySeverity);
  const Sites = [...claimsOf(view).served]
    .filter(([, { service }]) => !isDashboard(service))
    .map(([id, claim]) => siteImpact(view, id, claim, impacts))
    .sort(bySeverity);
  return {
    NodeID: node.id,
    Node: hostnameOf(node),
    KeepsQuorum: after.hasMajority,
    HasCapacity: !Services.some(({ Fix }) => Fix === NEEDS_CAPACITY),
    Sites,
    Services,
    Data: instances.map((instance) => dataImpact(view, instance, after.failedOver.has(instance), now)),
  };
}

const bySeverity = (a: { Outcome: Outcome }, b: { Outcome: Outcome }): number =>
  BY_SEVERITY.indexOf(a.Outcome) - BY_SEVERITY.indexOf(b.Outcome);

/** Undefined if the service has nothing on the node. */
function serviceImpact(
  view: StoreView,
  node: Node,
  after: FailureSimulation,
  service: Service,
  data: VolumeInstance[],
): Omit<ServiceImpact, "Name"> | undefined {
  const tasks = view.recordsOfService(service.id).filter(isLive);
  if (data.length === 0 && !tasks.some(({ nodeId }) => nodeId === node.id)) return undefined;
  const survivors = tasks.filter((task) => task.nodeId !== node.id && acceptsTraffic(task)).length;
  const blocker = replacementBlocker(view, after, service, data);
  if (survivors > 0)
    return blocker && !isPerNode(service)
      ? {
          Outcome: "stays up",
          Reason: `with ${survivors} of ${tasks.length} replicas: ${blocker.cause}`,
          Fix: service.spec.task.members ? undefined : blocker.fix,
        }
      : { Outcome: "stays up", Reason: "it has replicas on other nodes" };
  const placed = after.view
    .recordsOfService(service.id)
    .find((task) => isLive(task) && task.nodeId !== "" && task.nodeId !== node.id);
  if (blocker && (!placed || blocker.fix !== NEEDS_CAPACITY))
    return { Outcome: "down", Reason: blocker.cause, Fix: blocker.fix };
  const to = placed ? `on ${nodeName(view, placed.nodeId)}` : "when it is next started";
  if (data.length > 0)
    return { Outcome: "fails over", Reason: `it runs again ${to}, after about a minute`, Fix: blocker?.fix };
  return {
    Outcome: "restarts",
    Reason: `it starts ${to} once the node counts as down`,
    Fix: blocker?.fix ?? "run replicas on two nodes",
  };
}

/** Why some of the service's tasks would not be replaced, if any. */
function replacementBlocker(
  before: StoreView,
  { view, hasMajority, failedOver, blockers, lostImages }: FailureSimulation,
  service: Service,
  data: VolumeInstance[],
): Blocker | undefined {
  if (!hasMajority)
    return { cause: "no majority of managers is left to replace it", fix: quorumAdvice(before) };
  if (isPerNode(service)) return { cause: "it runs on no other node", fix: "let it run on a second node" };
  const stranded = data.find((each) => !failedOver.has(each));
  if (stranded) {
    const labels =
      standbyGroupOf(before, stranded) || continuousOf(stranded.services, stranded.name)
        ? "label creel.failover"
        : "labels creel.standby and creel.failover";
    return (
      blockers.get(stranded) ?? {
        cause: `its data is on this node, in ${formatVolumeName(stranded.name)}`,
        fix: `add the ${labels}`,
      }
    );
  }
  if (restartConditionOf(service.spec) === "none")
    return { cause: "its restart policy never restarts it", fix: "set restart: unless-stopped" };
  const { image } = service.spec.task.container;
  if (lostImages?.has(image))
    return {
      cause: "no other node has its image",
      fix: `run replicas on two nodes, or after each build: creel image push --cluster ${withoutDigest(image)}`,
    };
  const waiting = view.recordsOfService(service.id).find((task) => isLive(task) && task.nodeId === "");
  return waiting && { cause: waiting.err || "no node can run it", fix: NEEDS_CAPACITY };
}

function dataImpact(view: StoreView, instance: VolumeInstance, failsOver: boolean, now: Millis): DataImpact {
  const source = bestSource(view, instance, now);
  const isReplicated = source && source.kind !== "backup";
  const LossSeconds = source && Math.ceil(source.lossMs / 1000);
  return {
    Name: instance.name,
    Source: source?.kind ?? "none",
    LossSeconds,
    // A partitioned node accepts writes until its lease ends. Synchronous commits, which lose nothing, block instead.
    PartitionLossSeconds: failsOver && LossSeconds ? LossSeconds + leaseTermMs(false) / 1000 : undefined,
    Fix: isReplicated ? undefined : (missingCopyAdvice(view, instance) ?? ADD_COPY),
  };
}

/** Creel cannot know which services a site calls, so it assumes all services of the stack that have no route of their own. */
function siteImpact(
  view: StoreView,
  Name: string,
  { route, service }: Claim,
  impacts: Map<Service, ServiceImpact>,
): SiteImpact {
  const stack = stackOf(service);
  const others = [...impacts].filter(
    ([other]) => stack !== undefined && stackOf(other) === stack && policyOf(other.spec).routes.length === 0,
  );
  const own = impacts.get(service);
  const [worst] = [...(own ? [own] : []), ...others.map(([, impact]) => impact)].sort(bySeverity);
  const dns = followedHost(view, route.host);
  const entry =
    dns && !dns.error
      ? { DnsTtlSeconds: dns.ttl }
      : {
          Fix: "unless a load balancer is in front, visitors whom DNS sends to this node fail: see creel route dns publish",
        };
  if (!worst || worst.Outcome === "stays up") return { Name, Outcome: "stays up", Reason: "", ...entry };
  return {
    Name,
    Outcome: worst.Outcome,
    Reason: `${worst === own ? "with" : "if it needs"} ${worst.Name}`,
    ...entry,
  };
}
