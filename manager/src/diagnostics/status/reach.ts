// The problems that follow from those of nodes.
import { type Millis, minOf } from "@creel/shared";
import type { ProblemKind } from "@creel/shared/api/status";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isOnOverlay, NODE_TROUBLES } from "@creel/shared/kinds/node-troubles";
import { hostnameOf } from "@creel/shared/node-name";
import { isDown, isLive, isReady, type StoreView } from "../../state/store/mod.ts";
import type { Finding } from "../causes/finding.ts";
import { shortList } from "../causes/placement.ts";
import { lostAddressId } from "./addresses.ts";
import { nodeDownId, nodeSubject } from "./nodes.ts";

const MOST_LOST_ID = "most-nodes";
/** If the leader has lost its address, its own worker reports that at about the same time. */
const MOST_LOST_DELAY_MS = 3_000;
/** A service's problem follows from a node's if it has begun this long before that was found, or after it. */
const EARLIER_MS = 30_000;
const LATER_MS = 120_000;
/** These do not come from a dependency that is out of reach, or need an alert of their own. */
const OWN_KINDS: ReadonlySet<ProblemKind> = new Set([
  "update-failed",
  "route-failed",
  "certificate-failed",
  "failed-over",
  "failover-blocked",
]);

/** The findings with each consequence tied to its cause, so that one fault makes one alert. */
export function withCommonCauses(view: StoreView, leaderId: string, found: Finding[]): Finding[] {
  for (const cause of found.filter(({ Kind }) => Kind === "node-down" || Kind === "node-unreachable"))
    for (const finding of dependents(view, cause, found)) finding.CausedBy = cause.CausedBy ?? cause.ID;
  const causes = new Set(found.map(({ CausedBy }) => CausedBy));
  // an unconfirmed fault is worth a line only as the cause of something
  const findings = found.filter(
    ({ ID, Kind, Severity }) => Kind !== "node-unreachable" || Severity !== "pending" || causes.has(ID),
  );
  const lost = view.nodes().filter((node) => node.status?.lostWithMost && !isReady(node));
  const leader = view.node(leaderId);
  if (!leader || lost.length < 2) return findings;
  const ids = new Set(lost.map(({ id }) => nodeDownId(id)));
  const lostAddress = findings.find(({ ID }) => ID === lostAddressId(leaderId))?.ID;
  for (const finding of findings)
    if (ids.has(finding.ID) || ids.has(finding.CausedBy ?? ""))
      finding.CausedBy = lostAddress ?? MOST_LOST_ID;
  return [
    { ...mostLostFinding(leader, lost), ...(lostAddress && { CausedBy: lostAddress }) },
    ...findings.filter(({ ID, Severity }) => !ids.has(ID) || Severity !== "pending"),
  ];
}

function mostLostFinding(leader: Node, lost: Node[]): Finding {
  const name = hostnameOf(leader);
  const names = lost.map(hostnameOf).sort();
  return {
    ID: MOST_LOST_ID,
    Kind: "leader-cut-off",
    Severity: "critical",
    Subject: nodeSubject(leader),
    Summary: `${name}, the leader, has lost contact with most nodes`,
    since: minOf(lost.map(({ status }) => status?.since ?? 0)),
    alertDelay: MOST_LOST_DELAY_MS,
    causes: () => [
      `${shortList(names)} stopped responding at the same time: check the network and firewall of ${name} first`,
      lost.every(isDown)
        ? "their tasks are replaced where that is possible"
        : "their tasks probably still run, and are not replaced yet",
    ],
  };
}

/** The problems of services that have begun with the node's, and share a network with a service that it has put out of reach. */
function dependents(view: StoreView, cause: Finding, findings: Finding[]): Finding[] {
  const nodeId = cause.Subject.ID;
  const trouble = view.of(NODE_TROUBLES).get(nodeId);
  const serviceIds = trouble?.symptoms.some(isOnOverlay)
    ? view.recordsOnNode(nodeId).flatMap((task) => (isLive(task) ? task.serviceId : []))
    : findings.filter(({ CausedBy }) => CausedBy === cause.ID).map(({ Subject }) => Subject.ID);
  const networks = new Set(serviceIds.flatMap((id) => networksOf(view.service(id))));
  const isAround = (since: Millis) => since >= cause.since - EARLIER_MS && since <= cause.since + LATER_MS;
  return findings.filter(({ Kind, Subject, CausedBy, since }) => {
    if (CausedBy || OWN_KINDS.has(Kind) || !isAround(since)) return false;
    const service = view.service(Subject.ID);
    return serviceIds.includes(Subject.ID) || networksOf(service).some((id) => networks.has(id));
  });
}

function networksOf(service: Service | undefined): string[] {
  return (service?.spec?.task?.networks ?? []).map(({ target }) => target);
}
