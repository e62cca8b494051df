import type { BackupMethod, BackupResult } from "@creel/shared/api/backups";
import { timeText } from "@creel/shared/cron";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { hasSize } from "@creel/shared/shrink";
import type { StoreView } from "../../../state/store/mod.ts";
import { streamStatusOf } from "./continuous/status.ts";

/** The latest backup and verification results of a series, for the API. */
export function resultOf(view: StoreView, series: string): BackupResult {
  const record = view.of(BACKUP_RECORDS).get(series);
  return {
    ...streamStatusOf(view, series),
    ...(record?.last && { At: timeText(record.last.time), Method: record.last.method as BackupMethod }),
    ...(record?.last && hasSize(record.last) && { Size: record.last.bytes }),
    Error: record?.failure?.message ?? "",
    ...(record?.verifiedAt && { VerifiedAt: timeText(record.verifiedAt) }),
    VerifyError: record?.verifyFailure?.message ?? "",
  };
}
