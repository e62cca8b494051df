import type { Usage } from "@creel/shared/api/usage";
import { hasConnections, hasRequests, type Overview, requestTexts } from "@creel/shared/overview";
import { binarySize, humanSize } from "../../output/format.ts";

export const KINDS = ["node", "service", "task"] as const;
export type Kind = (typeof KINDS)[number];

/** A node, service or task as `creel top` lists it. */
export interface Row {
  kind: Kind;
  id: string;
  name: string;
  state: string;
  /** Severity. 0: healthy; 1: transitional or unusual; 2: failing. */
  severity: number;
  /** The columns between the state and the usage. */
  details: [string, string];
  usage: Usage | undefined;
  /** The ids of a task's node and service. */
  owners: string[];
}

export const HEADINGS: Record<Kind, [name: string, ...details: [string, string]]> = {
  node: ["NODE", "ROLE", "TASKS"],
  service: ["SERVICE", "MODE", "REPLICAS"],
  task: ["TASK", "NODE", "RESTARTS"],
};

const HEALTHY_STATES = new Set([
  "ready",
  "running",
  "completed",
  "complete",
  "stopped",
  "asleep",
  "scheduled",
]);
const FAILING_STATES = new Set(["down", "failed", "rejected", "unhealthy", "degraded"]);

function severityOf(state: string): number {
  return FAILING_STATES.has(state) ? 2 : HEALTHY_STATES.has(state) ? 0 : 1;
}

export function rowsOf(overview: Overview, kind: Kind): Row[] {
  const row = (
    { ID, Name }: { ID: string; Name: string },
    state: string,
    details: Row["details"],
    usage: Map<string, Usage>,
    owners: string[] = [],
  ): Row => ({
    kind,
    id: ID,
    name: Name,
    state,
    severity: severityOf(state),
    details,
    usage: usage.get(ID),
    owners,
  });
  if (kind === "node") {
    return [...overview.nodes.values()].map((node) => {
      const state = node.State === "ready" && node.Availability !== "active" ? node.Availability : node.State;
      return row(node, state, [node.Role, String(node.Tasks)], overview.nodeUsage);
    });
  }
  if (kind === "service") {
    return [...overview.services.values()].map((service) => {
      const mode = service.Mode.endsWith("-job") ? "job" : service.Mode;
      return row(
        service,
        service.State,
        [mode, `${service.Running}/${service.Desired}`],
        overview.serviceUsage,
      );
    });
  }
  return [...overview.tasks.values()].map((task) => {
    const details: Row["details"] = [overview.nodes.get(task.NodeID)?.Name ?? "", String(task.Restarts)];
    // The task state "ready" means not started yet, which would be misleading here.
    const state = task.State === "ready" ? "waiting" : task.State;
    return row(task, state, details, overview.taskUsage, [task.NodeID, task.ServiceID]);
  });
}

/** Sort orders by keyboard key: a display name, and the value to sort by in descending order. */
export const SORTS = {
  s: ["state", (row: Row) => row.severity],
  n: ["name", () => 0],
  c: ["CPU", (row: Row) => row.usage?.CPU ?? -1],
  m: ["memory", (row: Row) => row.usage?.Memory ?? -1],
  t: ["traffic", ({ usage }: Row) => (usage ? usage.NetworkIn + usage.NetworkOut : -1)],
  d: ["disk", ({ usage }: Row) => (usage ? usage.DiskRead + usage.DiskWrite : -1)],
} as const;
export type SortKey = keyof typeof SORTS;

const collator = new Intl.Collator("en", { numeric: true });

export function sortRows(rows: Row[], key: SortKey): Row[] {
  const value: (row: Row) => number = SORTS[key][1];
  return rows.sort(
    (a, b) => value(b) - value(a) || collator.compare(a.name, b.name) || (a.id < b.id ? -1 : 1),
  );
}

export interface UsageColumn {
  heading: string;
  width: number;
  cell(usage: Usage): string | undefined;
}

/** A narrow terminal loses the last ones. Those of requests appear once a task has had one. */
export function usageColumns({ taskUsage }: Overview): UsageColumn[] {
  const connections: UsageColumn = {
    heading: "CONNS",
    width: 6,
    cell: (usage) => usage.Connections?.toString(),
  };
  const requests: UsageColumn[] = [
    { heading: "REQ/s", width: 6, cell: (usage) => requestTexts(usage).rate },
    { heading: "ERRORS", width: 6, cell: (usage) => requestTexts(usage).errors },
    { heading: "LATENCY", width: 7, cell: (usage) => requestTexts(usage).latency },
  ];
  return [
    { heading: "CPU", width: 6, cell: ({ CPU }) => `${(CPU * 100).toFixed(CPU < 10 ? 1 : 0)}%` },
    { heading: "MEMORY", width: 8, cell: ({ Memory }) => binarySize(Memory) },
    ...(taskUsage.values().some(hasRequests) ? requests : []),
    { heading: "NET/s", width: 6, cell: ({ NetworkIn, NetworkOut }) => humanSize(NetworkIn + NetworkOut) },
    ...(taskUsage.values().some(hasConnections) ? [connections] : []),
    { heading: "DISK/s", width: 6, cell: ({ DiskRead, DiskWrite }) => humanSize(DiskRead + DiskWrite) },
  ];
}
