import type { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { type ChangeSet, changesOf, hasChangesOf } from "../store/mod.ts";
import { locksVolumes } from "./operations.ts";

/** Whether a stack's paths, a directory's home or a lock on volumes has changed, so that a task may get to its data. */
export function mayReleaseData(changed: ChangeSet): boolean {
  const holds = (operation: Operation | undefined) => operation !== undefined && locksVolumes(operation);
  return (
    hasChangesOf(changed, STACK_RECORDS) ||
    changesOf(BACKUP_RECORDS, changed).some(({ before }) => before?.home) ||
    changesOf(OPERATIONS, changed).some(({ before, after }) => holds(before) !== holds(after))
  );
}
