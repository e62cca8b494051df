import { timeText } from "@creel/shared/cron";
import type { VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { LEASES } from "@creel/shared/kinds/failover";
import { isDown, type StoreView } from "../store/mod.ts";
import { Locations } from "./locations.ts";
import { standbyOf } from "./standby-copies.ts";

/** The name of a copy's backup series. It survives a move of the volume, unless several nodes have a volume of that name. */
export function seriesOf(view: StoreView, name: string, hostname: string): string {
  return Locations.of(view).copiesOf(name).length > 1 ? `${name}@${hostname}` : name;
}

/** Whether the copy's node is down and automatic failover is in charge. A failover that is blocked gives its own advice. */
export function failsOver(view: StoreView, name: string, { nodeId }: Pick<VolumeCopy, "nodeId">): boolean {
  const leases = isDown(view.node(nodeId)) ? view.list(LEASES) : [];
  return leases.some(
    (lease) => lease.nodeId === nodeId && lease.state !== "pending" && lease.volumes.includes(name),
  );
}

/** Advice on restoring a lost copy from its latest backup or standby copy; empty if it has neither. */
export function restoreOffer(
  view: StoreView,
  name: string,
  { hostname, nodeId, createdAt }: VolumeCopy,
): string {
  const series = seriesOf(view, name, hostname);
  const [backup, standby] = [
    view.of(BACKUP_RECORDS).get(series)?.last,
    standbyOf(view, { name, nodeId, createdAt }),
  ];
  const last = standby && standby.time > (backup?.time ?? 0) ? standby : backup;
  if (!last) return "";
  const time = `${timeText(last.time).slice(0, 16).replace("T", " ")} UTC`;
  return `restore its ${last === standby ? "standby copy" : "backup"} of ${time}: creel backup restore ${name}${series === name ? "" : ` --from ${hostname}`}`;
}
