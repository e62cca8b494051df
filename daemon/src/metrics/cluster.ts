import {
  backupStatus,
  describeVolumes,
  listRoutes,
  type Monitor,
  type StoreView,
  summariesOf,
} from "@creel/manager";
import type { ServiceSummary } from "@creel/shared/api/overview";
import type { Sample, Scrape } from "./scrape.ts";

/** The state of the whole cluster, which each manager reports. */
export function addClusterMetrics(scrape: Scrape, monitor: Monitor): void {
  const health = monitor.health();
  const { nodes, services, tasks } = summariesOf(health);
  const all = [...services.values()];
  const longRunning = all.filter(({ Mode }) => !Mode.endsWith("-job"));
  const each = (of: ServiceSummary[], value: (service: ServiceSummary) => number) =>
    of.map((service): Sample => [{ stack: service.Stack, service: service.Name }, value(service)]);
  scrape.gauge(
    "creel_service_desired_replicas",
    "Desired replicas of a service",
    each(longRunning, ({ Desired }) => Desired),
  );
  scrape.gauge(
    "creel_service_running_replicas",
    "Running, healthy replicas",
    each(longRunning, ({ Running }) => Running),
  );
  scrape.counter(
    "creel_service_restarts_total",
    "Tasks of a service that were replaced because they exited",
    each(all, ({ ID }) => monitor.restarts.get(ID) ?? 0),
  );
  scrape.gauge(
    "creel_task_restarts",
    "Consecutive restarts of a task's slot",
    [...tasks.values()].map(({ ID, Name, ServiceID, Restarts }) => {
      const service = services.get(ServiceID)!;
      return [{ stack: service.Stack, service: service.Name, task: Name, id: ID.slice(0, 12) }, Restarts];
    }),
  );
  // if nodes share a name, as after a rejoin, a ready one sorts last and wins
  const byState = [...nodes.values()].sort(
    (a, b) => Number(a.State === "ready") - Number(b.State === "ready"),
  );
  scrape.gauge(
    "creel_node_ready",
    "Whether a node is connected to the managers",
    byState.map(({ Name, State }) => [{ node: Name }, Number(State === "ready")]),
  );
  addBackups(scrape, health.view);
  const certificates = listRoutes(health.view).flatMap(({ Certificate }) => Certificate ?? []);
  const times = (time: "NotBefore" | "NotAfter") =>
    certificates.map((each): Sample => [{ host: each.Host, source: each.Source }, secondsOf(each[time])]);
  scrape.gauge(
    "creel_certificate_start_timestamp_seconds",
    "Start of the validity period of a host's certificate",
    times("NotBefore"),
  );
  scrape.gauge(
    "creel_certificate_expiry_timestamp_seconds",
    "Expiry time of a host's certificate",
    times("NotAfter"),
  );
  scrape.gauge(
    "creel_problem",
    "A problem that `creel status` shows",
    health.problems
      .filter(({ Severity }) => Severity !== "pending")
      .map(({ Kind, Severity, Subject }) => [{ kind: Kind, severity: Severity, subject: Subject.Name }, 1]),
  );
}

/** The backup of the cluster state has empty labels. The timestamp is 0 if there is no backup yet. */
function addBackups(scrape: Scrape, view: StoreView): void {
  const { Repository, State, Places = [] } = backupStatus(view, 0);
  if (Repository === "") return;
  const included = describeVolumes(view).filter(({ Included }) => Included);
  const folders = Places.flatMap(({ Name, Node, Kind, Backup, NotBackedUp }) =>
    Kind === "folder" && Backup && !NotBackedUp ? { Name, Node, Backup } : [],
  );
  const all = [{ Name: "", Node: "", Backup: State }, ...included, ...folders];
  const each = (time: "At" | "VerifiedAt") =>
    all.map(({ Name, Node, Backup }): Sample => [{ volume: Name, node: Node }, secondsOf(Backup[time])]);
  scrape.gauge("creel_backup_last_success_timestamp_seconds", "When a volume was last backed up", each("At"));
  scrape.gauge(
    "creel_backup_last_verified_timestamp_seconds",
    "When a volume's backup last passed a restore test",
    each("VerifiedAt"),
  );
}

function secondsOf(time: string | undefined): number {
  return time === undefined ? 0 : Date.parse(time) / 1000;
}
