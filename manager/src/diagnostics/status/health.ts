import type { ServiceState } from "@creel/shared/api/overview";
import type { ClusterStatus, Severity, Unconfirmed } from "@creel/shared/api/status";
import { openCanary, toCanary } from "@creel/shared/kinds/canary";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { hasLeft, isJob, isReady, isShuttingDown, isUnreported } from "../../state/store/mod.ts";
import { nodeName } from "../causes/format.ts";
import { type DetectedProblem, toProblem } from "../causes/problem.ts";
import { lostAddressProblems } from "./addresses.ts";
import { busProblems } from "./bus.ts";
import { clearTextProblems } from "./clear-text.ts";
import { clusterName } from "./cluster-name.ts";
import { damagedImageProblems } from "./damaged-images.ts";
import { expiryProblems } from "./expiry.ts";
import { detectManagerProblems, detectNodeProblems, managerTally, type RaftHealth, tally } from "./nodes.ts";
import { oomProblems } from "./out-of-memory.ts";
import { risksOf } from "./risks.ts";
import { withCommonCauses } from "./root-causes.ts";
import { type ServiceHealth, type StatusContext, serviceHealth } from "./services.ts";
import { sessionProblems } from "./sessions.ts";
import { unenforcedLimitProblems } from "./unenforced-limits.ts";

/** A status lists at most this many problems. */
const MAX_PROBLEMS = 200;
const SITE_OUTAGE_MS = 75_000;
const RANKS: Record<Severity, number> = { critical: 0, warning: 1, pending: 2 };

/** A snapshot of the cluster's health. */
export interface Health extends StatusContext {
  raft: RaftHealth;
  services: ServiceHealth[];
  /** Causes before their consequences, and then the most severe first. */
  problems: DetectedProblem[];
}

/** Runs all checks. */
export function healthOf(context: StatusContext, raft: RaftHealth): Health {
  const { view, now, sources } = context;
  const onHold = new Map(sources.flatMap((source) => source.servicesOnHold?.(view) ?? []));
  const services = view.services().map((service) => serviceHealth(context, service, onHold.get(service.id)));
  const detected = withCommonCauses(view, raft.leaderId, [
    ...detectManagerProblems(view, raft, now),
    ...detectNodeProblems(context),
    ...lostAddressProblems(view),
    ...sessionProblems(view),
    ...clearTextProblems(view),
    ...sources.flatMap((source) => source.firstProblems?.(context, services) ?? []),
    ...services.flatMap((each) => each.problems),
    ...oomProblems(view, services, now),
    ...unenforcedLimitProblems(view),
    ...damagedImageProblems(view, services),
    ...expiryProblems(context),
    ...busProblems(view),
    ...sources.flatMap((source) => source.problems?.(context, services) ?? []),
  ]);
  // the cause may be unreported, such as a node that was drained before it went down
  const ids = new Set(detected.map(({ ID }) => ID));
  for (const problem of detected) if (problem.CausedBy && !ids.has(problem.CausedBy)) delete problem.CausedBy;
  // a reboot raises an alert only if it keeps a site down
  const rebooting = detected.filter(
    ({ Kind, Severity, Subject }) =>
      Kind === "node-down" && Severity === "pending" && isShuttingDown(view.node(Subject.ID)),
  );
  for (const node of rebooting)
    if (detected.some(({ Kind, CausedBy }) => Kind === "site-failing" && CausedBy === node.ID))
      Object.assign(node, {
        Severity: "critical",
        alertDelay: Math.max(0, node.since + SITE_OUTAGE_MS - now),
      });
  const rank = ({ Severity, CausedBy }: DetectedProblem) =>
    CausedBy && Severity !== "pending" ? RANKS.warning + 0.5 : RANKS[Severity];
  return { ...context, raft, services, problems: detected.sort((a, b) => rank(a) - rank(b)) };
}

/** With `Unconfirmed`, the state may be out of date, so nothing counts as healthy but the managers that respond. */
export function statusOf(
  { view, now, sources, raft, services, problems }: Health,
  Unconfirmed?: Unconfirmed,
): ClusterStatus {
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  const { lost: _, ...managers } = managerTally(view, raft);
  const longRunning = services.filter(({ service }) => !isJob(service));
  const sum = (of: (each: ServiceHealth) => number) =>
    longRunning.reduce((total, each) => total + of(each), 0);
  const inState = (...states: ServiceState[]) =>
    longRunning.filter(({ state }) => states.includes(state)).length;
  const count: typeof tally = Unconfirmed ? (_, total) => tally(0, total, total) : tally;
  const canaries = view.list(DEPLOYMENTS).flatMap((each) => {
    const canary = openCanary(each);
    return canary ? { Stack: each.stack, Number: each.number, ...toCanary(each, canary) } : [];
  });
  return {
    Healthy:
      !Unconfirmed && !nodes.some(isUnreported) && problems.every(({ Severity }) => Severity === "pending"),
    ...(Unconfirmed && { Unconfirmed }),
    Name: clusterName(view),
    Leader: nodeName(view, raft.leaderId),
    Nodes: count(nodes.filter(isReady).length, nodes.length, nodes.filter(isUnreported).length),
    Managers: Unconfirmed?.Responding.length
      ? tally(Unconfirmed.Responding.length + 1, managers.Total, 0)
      : managers,
    Services: count(
      longRunning.length - inState("down", "degraded", "unknown"),
      longRunning.length,
      inState("unknown"),
    ),
    Tasks: count(
      sum(({ replicas }) => replicas.running),
      sum(({ replicas }) => replicas.desired - replicas.completed),
      sum(({ replicas }) => replicas.unreported),
    ),
    Problems: problems.slice(0, MAX_PROBLEMS).map(toProblem),
    Risks: risksOf(view, sources, now),
    ...(canaries.length > 0 && { Canaries: canaries }),
  };
}
