import type { Millis } from "@creel/shared";
import type { ClusterStatus, Severity } from "@creel/shared/api/status";
import { backupFindings, servicesOnHold } from "../backups/status.ts";
import { type Finding, toProblem } from "../causes/finding.ts";
import { nodeName } from "../causes/format.ts";
import { routeFindings } from "../sites/status.ts";
import { deploymentFindings } from "../stacks/status.ts";
import { hasLeft, isJob, isReady, type StoreView } from "../store/mod.ts";
import { addressFindings } from "./addresses.ts";
import { clusterName } from "./cluster-name.ts";
import { managerFindings, managerTally, nodeFindings, type RaftFacts } from "./nodes.ts";
import { halfThereFindings, withCommonCauses } from "./reach.ts";
import { risksOf } from "./risks.ts";
import { type ServiceHealth, serviceHealth } from "./services.ts";
import { siteFindings } from "./sites.ts";

/** A status lists at most this many problems. */
const MAX_PROBLEMS = 200;
const RANKS: Record<Severity, number> = { critical: 0, warning: 1, pending: 2 };

/** How the cluster is at one moment. */
export interface Health {
  view: StoreView;
  raft: RaftFacts;
  services: ServiceHealth[];
  /** Causes before their consequences, and then the most severe first. */
  findings: Finding[];
}

/** Runs all checks. */
export function healthOf(view: StoreView, raft: RaftFacts, now: Millis): Health {
  const onHold = servicesOnHold(view);
  const services = view
    .services()
    .map((service) => serviceHealth(view, service, now, onHold.has(service.id)));
  const ofServices = services.flatMap((each) => each.findings);
  const findings = withCommonCauses(view, raft.leaderId, [
    ...managerFindings(view, raft, now),
    ...nodeFindings(view, now),
    ...addressFindings(view),
    ...halfThereFindings(view),
    ...deploymentFindings(view, ofServices),
    ...ofServices,
    ...siteFindings(view, services, now),
    ...routeFindings(view, now),
    ...backupFindings(view, now),
  ]);
  // a node that was drained before it went down is no problem itself
  const ids = new Set(findings.map(({ ID }) => ID));
  for (const finding of findings) if (finding.CausedBy && !ids.has(finding.CausedBy)) delete finding.CausedBy;
  const rank = ({ Severity, CausedBy }: Finding) =>
    CausedBy && Severity !== "pending" ? RANKS.warning + 0.5 : RANKS[Severity];
  return { view, raft, services, findings: findings.sort((a, b) => rank(a) - rank(b)) };
}

export function statusOf({ view, raft, services, findings }: Health): ClusterStatus {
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
    Risks: risksOf(view),
  };
}
