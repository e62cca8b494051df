// Volumes, backups and operations as the REST API shows them.
import type { BackupMethod, BackupResult, BackupSnapshot, BackupStatus } from "@creel/shared/api/backups";
import type { ClusterVolume, VolumeOperation } from "@creel/shared/api/cluster-volumes";
import { timeText } from "@creel/shared/cron";
import { type Operation, Phase, type RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { shownRepository } from "@creel/shared/repository";
import type { StoreView } from "../store/mod.ts";
import { nodeName } from "../task-texts.ts";
import { concerns, isActive, operationsIn } from "../volumes/mod.ts";
import { allRecordedHoldings, type Holding, isPerNodeHolding, otherHoldings } from "./inventory.ts";
import { configIn, dueTimes, PRUNE_RECORD, STATE_SERIES, settingsOf } from "./settings.ts";

/** A backup, a verification or a removal of old backups whose last attempt has failed. */
export interface BackupProblem {
  /** Undefined if it concerns the cluster. */
  holding: Holding | undefined;
  at: number;
  text: string;
}

const PHASE_TEXTS: Partial<Record<Phase, string>> = {
  [Phase.PHASE_WAITING]: "waiting for earlier operations",
  [Phase.PHASE_RUNNING]: "begun",
  [Phase.PHASE_STOPPING]: "stopping the tasks",
  [Phase.PHASE_FINISHING]: "copying the rest",
  [Phase.PHASE_INSTALLING]: "switching over",
  [Phase.PHASE_SWITCHING]: "switching over",
  [Phase.PHASE_STARTING]: "starting the tasks",
  [Phase.PHASE_RELEASING]: "cleaning up",
};
const ACTIVITIES: Record<string, string> = {
  backup: "backing up",
  verify: "verifying",
  move: "moving to",
  restore: "restoring on",
};

/** The named volumes of all nodes, by name. */
export function describeVolumes(view: StoreView): ClusterVolume[] {
  const recorded = allRecordedHoldings(view);
  const running = operationsIn(view).filter((each) => isActive(each) && each.phase > Phase.PHASE_WAITING);
  const all = [...recorded, ...otherHoldings(view, recorded)];
  const isOnly = (holding: Holding) => !all.some((other) => other !== holding && other.name === holding.name);
  const hasRecord = ({ name }: Holding) => view.of(BACKUP_RECORDS).get(name) !== undefined;
  const key = ({ name, hostname }: Holding) => `${name} ${hostname}`;
  return all
    .toSorted((a, b) => (key(a) < key(b) ? -1 : 1))
    .map((holding): ClusterVolume => {
      const operation = running.find(
        (each) => concerns(each, holding.name) && each.fromNodeId === holding.nodeId,
      );
      const where = operation && operation.kind !== "verify" ? nodeName(view, operation.toNodeId) : "";
      return {
        Name: holding.name,
        NodeID: holding.nodeId,
        Node: holding.hostname,
        State: holding.state,
        Recorded: holding.copy !== undefined,
        Services: holding.services.map(({ spec }) => spec!.name).sort(),
        PerNode: isPerNodeHolding(holding),
        Size: -1,
        Included: holding.included,
        Backup: resultOf(
          view,
          !holding.copy && hasRecord(holding) && isOnly(holding) ? holding.name : holding.series,
        ),
        Activity: operation ? `${ACTIVITIES[operation.kind]} ${where}`.trimEnd() : "",
      };
    });
}

/** The settings of backups and their problems, without credentials. */
export function backupStatus(view: StoreView): BackupStatus {
  const config = configIn(view);
  const due = config && dueTimes(config);
  return {
    Repository: shownRepository(config?.repository?.location ?? ""),
    ...(config && { Settings: settingsOf(config) }),
    ...(due?.backup !== undefined && { NextRun: timeText(due.backup) }),
    ...(due?.verify !== undefined && { NextVerify: timeText(due.verify) }),
    State: resultOf(view, STATE_SERIES),
    Problems: backupProblems(view).map(({ text }) => text),
  };
}

/** What has failed at its last attempt, of all that is backed up regularly. */
export function backupProblems(view: StoreView): BackupProblem[] {
  const records = view.of(BACKUP_RECORDS);
  if (!records.list().some(({ failure, verifyFailure }) => failure || verifyFailure)) return [];
  const problem = (
    holding: Holding | undefined,
    failure: { at: number; message: string } | undefined,
    text: string,
  ) => (failure ? [{ holding, at: failure.at, text: `${text}: ${failure.message}` }] : []);
  const subjects = [...allRecordedHoldings(view).filter(({ included }) => included), undefined];
  return [
    ...subjects.flatMap((holding) => {
      const record = records.get(holding?.series ?? STATE_SERIES);
      const subject = holding ? `volume ${holding.name}` : "the cluster's state";
      return [
        ...problem(holding, record?.failure, `the last backup of ${subject} failed`),
        ...problem(holding, record?.verifyFailure, `the backup of ${subject} did not restore on trial`),
      ];
    }),
    ...problem(undefined, records.get(PRUNE_RECORD)?.failure, "old backups could not be removed"),
  ];
}

/** An operation in the API's form. */
export function describeOperation(view: StoreView, operation: Operation): VolumeOperation {
  const { id, kind, phase, message, meta } = operation;
  const last = phase === Phase.PHASE_SUCCEEDED ? "succeeded" : "failed";
  return {
    ID: id,
    Kind: kind as VolumeOperation["Kind"],
    Volumes: operation.volumes.map(({ name }) => name),
    From: nodeName(view, operation.fromNodeId),
    To: nodeName(view, operation.toNodeId),
    State: phase === Phase.PHASE_WAITING ? "waiting" : isActive(operation) ? "running" : last,
    Message: message || (PHASE_TEXTS[phase] ?? ""),
    CreatedAt: timeText(meta?.createdAt ?? 0),
    ...(!isActive(operation) && { EndedAt: timeText(operation.phaseSince) }),
    StoppedMs: operation.stoppedFor,
  };
}

/** A snapshot in the API's form. */
export function describeSnapshot({
  id,
  time,
  volume,
  hostname,
  method,
  clusterId,
}: RepositorySnapshot): BackupSnapshot {
  return {
    ID: id,
    Time: timeText(time),
    Volume: volume,
    Node: hostname,
    Method: method as BackupMethod,
    ClusterID: clusterId,
  };
}

function resultOf(view: StoreView, series: string): BackupResult {
  const record = view.of(BACKUP_RECORDS).get(series);
  return {
    ...(record?.last && { At: timeText(record.last.time), Method: record.last.method as BackupMethod }),
    Error: record?.failure?.message ?? "",
    ...(record?.verifiedAt && { VerifiedAt: timeText(record.verifiedAt) }),
    VerifyError: record?.verifyFailure?.message ?? "",
  };
}
