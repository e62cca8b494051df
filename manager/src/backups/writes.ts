import { isDeepStrictEqual } from "node:util";
import { CreelError, invalid } from "@creel/shared";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_CONFIGS, BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { checkRepository } from "@creel/shared/repository";
import { type WriteCheck, writable } from "../control/writes.ts";
import { isActive, replacesData } from "../locations/mod.ts";
import { requireIdle } from "./requests.ts";
import { checkSchedules, requireConfig } from "./settings.ts";

/** What `VolumeAdmin` may store, which runs on any manager. */
export const BACKUP_WRITES: WriteCheck[] = [
  writable(BACKUP_CONFIGS, (next, stored, { clock }) => {
    if (next.repository && !isDeepStrictEqual(next.repository, stored?.repository))
      checkRepository(next.repository);
    checkSchedules(next, clock.now());
  }),
  writable(BACKUP_RECORDS, () => {
    throw invalid("only a backup writes its record");
  }),
  writable(OPERATIONS, (next, stored, { view }) => {
    const isNew = next.phase === Phase.PHASE_WAITING;
    // another request has taken the number
    if (isNew && stored) throw new CreelError("out_of_sequence");
    if (!isNew && !(stored && isActive(stored) && next.phase === Phase.PHASE_FAILED))
      throw invalid("a request can only start or cancel an operation");
    if (!isNew) return;
    if (!replacesData(next)) requireConfig(view);
    else if (!view.node(next.toNodeId)) throw new CreelError("no_such_node", { id: next.toNodeId });
    else for (const { name } of next.volumes) requireIdle(view, name);
  }),
];
