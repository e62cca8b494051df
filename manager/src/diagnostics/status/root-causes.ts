// Correlates problems with the node failures that caused them.
import { type Millis, minOf } from "@creel/shared";
import type { ProblemKind } from "@creel/shared/api/status";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isOverlaySymptom, NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { hostnameOf } from "@creel/shared/node-name";
import { isDown, isLive, isReady, type StoreView } from "../../state/store/mod.ts";
import { shortList } from "../causes/placement.ts";
import type { DetectedProblem } from "../causes/problem.ts";
import { lostAddressId } from "./addresses.ts";
import { nodeDownId, nodeSubject } from "./nodes.ts";

const MOST_LOST_ID = "most-nodes";
/** If the leader has lost its address, its own worker reports that at about the same time. */
const MOST_LOST_DELAY_MS = 3_000;
/** A service's problem is attributed to a node's if it began within this window around the node's problem. */
const WINDOW_BEFORE_MS = 30_000;
const WINDOW_AFTER_MS = 120_000;
/** Never attributed to a node: these do not result from an unreachable dependency, or need their own alert. */
const INDEPENDENT_KINDS: ReadonlySet<ProblemKind> = new Set([
  "update-failed",
  "route-failed",
  "certificate-failed",
  "failed-over",
  "failover-blocked",
]);

/** Links each problem to its root cause through `CausedBy`, so that one failure raises one alert. */
export function withCommonCauses(
  view: StoreView,
  leaderId: string,
  found: DetectedProblem[],
): DetectedProblem[] {
  for (const cause of found.filter(({ Kind }) => Kind === "node-down" || Kind === "node-unreachable"))
    for (const problem of dependents(view, cause, found)) problem.CausedBy = cause.CausedBy ?? cause.ID;
  const causes = new Set(found.map(({ CausedBy }) => CausedBy));
  // report an unconfirmed failure only if it explains another problem
  const problems = found.filter(
    ({ ID, Kind, Severity }) => Kind !== "node-unreachable" || Severity !== "pending" || causes.has(ID),
  );
  const lost = view.nodes().filter((node) => node.status?.lostWithMost && !isReady(node));
  const leader = view.node(leaderId);
  if (!leader || lost.length < 2) return problems;
  const ids = new Set(lost.map(({ id }) => nodeDownId(id)));
  const lostAddress = problems.find(({ ID }) => ID === lostAddressId(leaderId))?.ID;
  for (const problem of problems)
    if (ids.has(problem.ID) || ids.has(problem.CausedBy ?? ""))
      problem.CausedBy = lostAddress ?? MOST_LOST_ID;
  return [
    { ...leaderIsolatedProblem(leader, lost), ...(lostAddress && { CausedBy: lostAddress }) },
    ...problems.filter(({ ID, Severity }) => !ids.has(ID) || Severity !== "pending"),
  ];
}

function leaderIsolatedProblem(leader: Node, lost: Node[]): DetectedProblem {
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

/** Problems that began around the time of the node's, in services that it made unreachable or that share a network with one. */
function dependents(view: StoreView, cause: DetectedProblem, problems: DetectedProblem[]): DetectedProblem[] {
  const nodeId = cause.Subject.ID;
  const connectivity = view.of(NODE_PROBLEMS).get(nodeId);
  const serviceIds = connectivity?.symptoms.some(isOverlaySymptom)
    ? view.recordsOnNode(nodeId).flatMap((task) => (isLive(task) ? task.serviceId : []))
    : problems.filter(({ CausedBy }) => CausedBy === cause.ID).map(({ Subject }) => Subject.ID);
  const networks = new Set(serviceIds.flatMap((id) => networksOf(view.service(id))));
  const isInWindow = (since: Millis) =>
    since >= cause.since - WINDOW_BEFORE_MS && since <= cause.since + WINDOW_AFTER_MS;
  return problems.filter(({ Kind, Subject, CausedBy, since }) => {
    if (CausedBy || INDEPENDENT_KINDS.has(Kind) || !isInWindow(since)) return false;
    const service = view.service(Subject.ID);
    return serviceIds.includes(Subject.ID) || networksOf(service).some((id) => networks.has(id));
  });
}

function networksOf(service: Service | undefined): string[] {
  return (service?.spec?.task?.networks ?? []).map(({ target }) => target);
}
