import type {
  Activity,
  NodeSummary,
  OverviewChanges,
  ServiceSummary,
  StackSummary,
  TableChanges,
  TaskSummary,
} from "../api/overview.ts";
import type { ClusterStatus } from "../api/status.ts";
import type { MissingNode, NodeUsage, RequestUsage, Usage } from "../api/usage.ts";

/** The number of activity entries that managers and clients retain. */
export const MAX_ACTIVITY = 300;

/** A client's copy of the cluster, built from the lines of `GET /creel/watch`. Also runs in browsers. */
export class Overview {
  /** The manager's time at the last line. */
  now = 0;
  index = 0;
  caller: OverviewChanges["Caller"];
  /** Undefined before the first line. */
  status: ClusterStatus | undefined;
  missing: MissingNode[] = [];
  /** The oldest first. */
  activity: Activity[] = [];
  readonly nodes = new Map<string, NodeSummary>();
  readonly stacks = new Map<string, StackSummary>();
  readonly services = new Map<string, ServiceSummary>();
  readonly tasks = new Map<string, TaskSummary>();
  readonly nodeUsage = new Map<string, NodeUsage>();
  readonly taskUsage = new Map<string, Usage>();
  /** The sum of each service's tasks. */
  readonly serviceUsage = new Map<string, Usage>();

  apply(changes: OverviewChanges): void {
    this.now = Date.parse(changes.Now);
    this.index = changes.Index;
    this.caller = changes.Caller ?? this.caller;
    this.status = changes.Status ?? this.status;
    this.missing = changes.Missing ?? this.missing;
    if (changes.Activity) this.activity = this.activity.concat(changes.Activity).slice(-MAX_ACTIVITY);
    applyTo(this.nodes, changes.Nodes);
    applyTo(this.stacks, changes.Stacks);
    applyTo(this.services, changes.Services);
    applyTo(this.tasks, changes.Tasks);
    applyTo(this.nodeUsage, changes.NodeUsage);
    applyTo(this.taskUsage, changes.TaskUsage);
    if (!changes.Tasks && !changes.TaskUsage) return;
    this.serviceUsage.clear();
    for (const [id, usage] of this.taskUsage) {
      const service = this.tasks.get(id)?.ServiceID;
      if (service) this.serviceUsage.set(service, addUsage(this.serviceUsage.get(service), usage));
    }
  }
}

function applyTo<T>(table: Map<string, T>, changes: TableChanges<T> = {}): void {
  for (const [id, value] of Object.entries(changes)) {
    if (value === null) table.delete(id);
    else table.set(id, value);
  }
}

/** The sum of two usages, of which the first may be missing. */
export function addUsage(a: Usage | undefined, b: Usage): Usage {
  return {
    CPU: (a?.CPU ?? 0) + b.CPU,
    Memory: (a?.Memory ?? 0) + b.Memory,
    NetworkIn: (a?.NetworkIn ?? 0) + b.NetworkIn,
    NetworkOut: (a?.NetworkOut ?? 0) + b.NetworkOut,
    DiskRead: (a?.DiskRead ?? 0) + b.DiskRead,
    DiskWrite: (a?.DiskWrite ?? 0) + b.DiskWrite,
    ...((hasConnections(a) || hasConnections(b)) && {
      Connections: (a?.Connections ?? 0) + (b.Connections ?? 0),
    }),
    ...((hasRequests(a) || hasRequests(b)) && {
      Requests: (a?.Requests ?? 0) + (b.Requests ?? 0),
      Errors: (a?.Errors ?? 0) + (b.Errors ?? 0),
      RequestSeconds: (a?.RequestSeconds ?? 0) + (b.RequestSeconds ?? 0),
    }),
  };
}

/** Whether the task, or one of the tasks, has a server whose connections are counted. */
export function hasConnections(usage: Usage | undefined): boolean {
  return usage?.Connections !== undefined;
}

/** Whether the proxy has ever sent a request to the task, or to one of the tasks. */
export function hasRequests(usage: Partial<RequestUsage> | undefined): boolean {
  return usage?.Requests !== undefined;
}

/** The request rate, the share of errors and the mean latency, for tables. Each is undefined while there is nothing to show. */
export function requestTexts(
  usage: Partial<RequestUsage> | undefined,
): Record<"rate" | "errors" | "latency", string | undefined> {
  const { Requests, Errors = 0, RequestSeconds = 0 } = usage ?? {};
  if (!Requests) return { rate: Requests?.toString(), errors: undefined, latency: undefined };
  const short = (value: number): number => Number(value.toFixed(value < 10 ? 1 : 0));
  const latency = RequestSeconds / Requests;
  return {
    rate: `${short(Requests)}`,
    errors: `${short((100 * Errors) / Requests)}%`,
    latency: latency < 1 ? `${short(latency * 1000)}ms` : `${short(latency)}s`,
  };
}

/** One line per reason, such as "no metrics from node2, node3: it is down". */
export function missingTexts(missing: MissingNode[]): string[] {
  const byReason = new Map<string, string[]>();
  for (const { Node, Reason } of missing) byReason.set(Reason, [...(byReason.get(Reason) ?? []), Node]);
  return [...byReason].map(([reason, nodes]) => {
    const more = nodes.length > 5 ? ` and ${nodes.length - 5} more` : "";
    return `no metrics from ${nodes.slice(0, 5).join(", ")}${more}: ${reason}`;
  });
}
