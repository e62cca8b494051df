import type { ClusterStatus, Severity } from "@creel/shared/api/status";
import { hasLeft, isJob, isReady, isShuttingDown } from "../../state/store/mod.ts";
import { type Finding, toProblem } from "../causes/finding.ts";
import { nodeName } from "../causes/format.ts";
import { addressFindings } from "./addresses.ts";
import { clearTextFindings } from "./clear-text.ts";
import { clusterName } from "./cluster-name.ts";
import { damagedImageFindings } from "./damaged-images.ts";
import { expiryFindings } from "./expiry.ts";
import { managerFindings, managerTally, nodeFindings, type RaftFacts } from "./nodes.ts";
import { oomFindings } from "./out-of-memory.ts";
import { withCommonCauses } from "./reach.ts";
import { risksOf } from "./risks.ts";
import { type ServiceHealth, type StatusFacts, serviceHealth } from "./services.ts";

/** A status lists at most this many problems. */
const MAX_PROBLEMS = 200;
const SITE_OUTAGE_MS = 75_000;
const RANKS: Record<Severity, number> = { critical: 0, warning: 1, pending: 2 };

/** How the cluster is at one moment. */
export interface Health extends StatusFacts {
  raft: RaftFacts;
  services: ServiceHealth[];
  /** Causes before their consequences, and then the most severe first. */
  findings: Finding[];
}

/** Runs all checks. */
export function healthOf(facts: StatusFacts, raft: RaftFacts): Health {
  const { view, now, sources } = facts;
  const onHold = new Map(sources.flatMap((source) => source.servicesOnHold?.(view) ?? []));
  const services = view.services().map((service) => serviceHealth(facts, service, onHold.get(service.id)));
  const findings = withCommonCauses(view, raft.leaderId, [
    ...managerFindings(view, raft, now),
    ...nodeFindings(facts),
    ...addressFindings(view),
    ...clearTextFindings(view),
    ...sources.flatMap((source) => source.firstFindings?.(facts, services) ?? []),
    ...services.flatMap((each) => each.findings),
    ...oomFindings(view, services, now),
    ...damagedImageFindings(view, services),
    ...expiryFindings(facts),
    ...sources.flatMap((source) => source.findings?.(facts, services) ?? []),
  ]);
  // a node that was drained before it went down is no problem itself
  const ids = new Set(findings.map(({ ID }) => ID));
  for (const finding of findings) if (finding.CausedBy && !ids.has(finding.CausedBy)) delete finding.CausedBy;
  // a reboot raises no alert, but a site that it keeps down does
  const rebooting = findings.filter(
    ({ Kind, Severity, Subject }) =>
      Kind === "node-down" && Severity === "pending" && isShuttingDown(view.node(Subject.ID)),
  );
  for (const node of rebooting)
    if (findings.some(({ Kind, CausedBy }) => Kind === "site-failing" && CausedBy === node.ID))
      Object.assign(node, {
        Severity: "critical",
        alertDelay: Math.max(0, node.since + SITE_OUTAGE_MS - now),
      });
  const rank = ({ Severity, CausedBy }: Finding) =>
    CausedBy && Severity !== "pending" ? RANKS.warning + 0.5 : RANKS[Severity];
  return { ...facts, raft, services, findings: findings.sort((a, b) => rank(a) - rank(b)) };
}

export function statusOf({ view, sources, raft, services, findings }: Health): ClusterStatus {
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  const { Well, Total } = managerTally(view, raft);
  const lasting = services.filter(({ service }) => !isJob(service));
  const sum = (of: (each: ServiceHealth) => number) => lasting.reduce((total, each) => total + of(each), 0);
  return {
    Healthy: findings.every(({ Severity }) => Severity === "pending"),
    Name: clusterName(view),
    Leader: nodeName(view, raft.leaderId),
    Nodes: { Well: nodes.filter(isReady).length, Total: nodes.length },
    Managers: { Well, Total },
    Services: {
      Well: lasting.filter(({ state }) => state !== "down" && state !== "degraded").length,
      Total: lasting.length,
    },
    Tasks: {
      Well: sum(({ replicas }) => replicas.running),
      Total: sum(({ replicas }) => replicas.desired - replicas.completed),
    },
    Problems: findings.slice(0, MAX_PROBLEMS).map(toProblem),
    Risks: risksOf(view, sources),
  };
}
