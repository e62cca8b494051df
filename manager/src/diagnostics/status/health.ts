import type { ClusterStatus, Severity } from "@creel/shared/api/status";
import { hasLeft, isJob, isReady, isShuttingDown } from "../../state/store/mod.ts";
import { nodeName } from "../causes/format.ts";
import { type DetectedProblem, toProblem } from "../causes/problem.ts";
import { lostAddressProblems } from "./addresses.ts";
import { busProblems } from "./bus.ts";
import { clearTextProblems } from "./clear-text.ts";
import { clusterName } from "./cluster-name.ts";
import { damagedImageProblems } from "./damaged-images.ts";
import { expiryProblems } from "./expiry.ts";
import { detectManagerProblems, detectNodeProblems, managerTally, type RaftHealth } from "./nodes.ts";
import { oomProblems } from "./out-of-memory.ts";
import { risksOf } from "./risks.ts";
import { withCommonCauses } from "./root-causes.ts";
import { type ServiceHealth, type StatusContext, serviceHealth } from "./services.ts";
import { sessionProblems } from "./sessions.ts";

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

export function statusOf({ view, sources, raft, services, problems }: Health): ClusterStatus {
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  const { Well, Total } = managerTally(view, raft);
  const longRunning = services.filter(({ service }) => !isJob(service));
  const sum = (of: (each: ServiceHealth) => number) =>
    longRunning.reduce((total, each) => total + of(each), 0);
  return {
    Healthy: problems.every(({ Severity }) => Severity === "pending"),
    Name: clusterName(view),
    Leader: nodeName(view, raft.leaderId),
    Nodes: { Well: nodes.filter(isReady).length, Total: nodes.length },
    Managers: { Well, Total },
    Services: {
      Well: longRunning.filter(({ state }) => state !== "down" && state !== "degraded").length,
      Total: longRunning.length,
    },
    Tasks: {
      Well: sum(({ replicas }) => replicas.running),
      Total: sum(({ replicas }) => replicas.desired - replicas.completed),
    },
    Problems: problems.slice(0, MAX_PROBLEMS).map(toProblem),
    Risks: risksOf(view, sources),
  };
}
