import { CreelError, type Millis } from "@creel/shared";
import type { BackupSettings, SettingsChange } from "@creel/shared/api/backups";
import { checkCronSchedule, nextTime } from "@creel/shared/cron";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { BackupConfig } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_CONFIG_ID, BACKUP_CONFIGS } from "@creel/shared/kinds/backups";
import type { StoreView } from "../../state/store/mod.ts";

/** The backup series of the cluster state. Not a valid volume name, so it cannot collide. */
export const STATE_SERIES = "@cluster";
/** The id of the record of the last prune. */
export const PRUNE_RECORD = "@prune";

/** The value that disables a schedule. */
export const OFF = "off";

/** The settings of a new repository. */
export function defaultConfig(now: Millis): BackupConfig {
  return BackupConfig.fromPartial({
    id: BACKUP_CONFIG_ID,
    schedule: "0 3 * * *",
    verifySchedule: "0 5 * * 0",
    timeZone: "UTC",
    keep: { last: 5, daily: 7, weekly: 4, monthly: 6 },
    maxPause: 60_000,
    backedUpUntil: now,
    verifiedUntil: now,
  });
}

/** The repository and its settings; undefined while backups are not set up. */
export function configIn(view: StoreView): BackupConfig | undefined {
  return view.of(BACKUP_CONFIGS).get(BACKUP_CONFIG_ID);
}

/** Like {@link configIn}; throws while backups are not set up. */
export function requireConfig(view: StoreView): BackupConfig {
  const config = configIn(view);
  if (!config) throw new CreelError("backups_not_set_up");
  return config;
}

/** A write that changes the stored config, and fails if that has changed meanwhile. */
export function changeConfig(
  view: StoreView,
  change: (config: BackupConfig) => Partial<BackupConfig>,
): ObjectWrite {
  const config = requireConfig(view);
  return BACKUP_CONFIGS.put({ ...config, ...change(config) }, config.meta?.version);
}

/** The config with a user's changes; throws if one is wrong. */
export function withSettings(config: BackupConfig, change: SettingsChange, now: Millis): BackupConfig {
  const keep = config.keep;
  const next = {
    ...config,
    schedule: change.Schedule ?? config.schedule,
    verifySchedule: change.VerifySchedule ?? config.verifySchedule,
    timeZone: change.TimeZone ?? config.timeZone,
    maxPause: change.MaxPauseMs ?? config.maxPause,
    keepAll: change.KeepAll ?? config.keepAll,
    keep: {
      last: change.Keep?.Last ?? keep.last,
      daily: change.Keep?.Daily ?? keep.daily,
      weekly: change.Keep?.Weekly ?? keep.weekly,
      monthly: change.Keep?.Monthly ?? keep.monthly,
    },
  };
  checkSchedules(next, now);
  const isSameZone = next.timeZone === config.timeZone;
  if (!isSameZone || next.schedule !== config.schedule) next.backedUpUntil = now;
  if (!isSameZone || next.verifySchedule !== config.verifySchedule) next.verifiedUntil = now;
  return next;
}

/** Throws if a schedule or the time zone is wrong. */
export function checkSchedules(next: BackupConfig, now: Millis): void {
  for (const [what, pattern] of Object.entries({
    schedule: next.schedule,
    "verify-schedule": next.verifySchedule,
  }))
    checkCronSchedule(
      what,
      { pattern: pattern === OFF ? "* * * * *" : pattern, timeZone: next.timeZone },
      now,
    );
}

/** The settings in the API's form. */
export function settingsOf({
  schedule,
  verifySchedule,
  timeZone,
  keep,
  keepAll,
  maxPause,
}: BackupConfig): BackupSettings {
  return {
    Schedule: schedule,
    VerifySchedule: verifySchedule,
    TimeZone: timeZone,
    Keep: { Last: keep.last, Daily: keep.daily, Weekly: keep.weekly, Monthly: keep.monthly },
    KeepAll: keepAll,
    MaxPauseMs: maxPause,
  };
}

/** When the next regular backup and verification are due. Those that were missed are due at once. */
export function dueTimes(config: BackupConfig): { backup: Millis | undefined; verify: Millis | undefined } {
  const next = (pattern: string, after: Millis) =>
    pattern === OFF ? undefined : nextTime({ pattern, timeZone: config.timeZone }, after);
  return {
    backup: next(config.schedule, config.backedUpUntil),
    verify: next(config.verifySchedule, config.verifiedUntil),
  };
}
