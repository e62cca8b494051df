import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { BackupRecord, type Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { hostnameOf } from "@creel/shared/node-name";
import { isFolder } from "@creel/shared/volume-mounts";
import { reassignNodePath } from "../../../state/locations/directories.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { directoryInstances, folderSeries, homeOn } from "../../volume-inventory/directories.ts";

/**
 * Records `node` as the home of the operation's next directory; returns no actions once all are switched. Handles one directory
 * per call, because two updates of the same stack record would conflict.
 */
export function switchFolders(view: StoreView, operation: Operation, node: Node): Action[] {
  const records = view.of(BACKUP_RECORDS);
  const home = homeOn(node);
  const switches = operation.volumes.map(({ name, snapshot = operation.snapshot }): Action[] => {
    const instances = isFolder(name) ? directoryInstances(view).filter((each) => each.name === name) : [];
    const id = folderSeries(name, hostnameOf(node));
    const currentHome = records.get(id)?.home;
    const old = instances.find(({ nodeId, series }) => nodeId === operation.fromNodeId && series !== id);
    const former = old && records.get(old.series);
    const isSwitched =
      currentHome?.nodeId === home.nodeId && currentHome.engineId === home.engineId && !former;
    if (!snapshot || instances.length === 0) return [];
    const retied = reassignNodePath(view, name, operation.fromNodeId, node.id);
    if (isSwitched) return retied;
    const before = former ?? records.get(id) ?? BackupRecord.fromPartial({});
    const last = before.last ?? (snapshot.method === "standby" ? undefined : { ...snapshot, volume: name });
    const put = BACKUP_RECORDS.put({ ...before, id, home, last, failure: undefined });
    return [write([put, ...(former ? [BACKUP_RECORDS.remove(former.id)] : [])]), ...retied];
  });
  return switches.find((actions) => actions.length > 0) ?? [];
}
