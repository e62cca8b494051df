// Volumes, backups and operations as the REST API shows them.

import type { Millis } from "@creel/shared";
import type { BackupMethod, BackupSnapshot, BackupStatus } from "@creel/shared/api/backups";
import type { ClusterVolume, VolumeOperation } from "@creel/shared/api/cluster-volumes";
import { timeText } from "@creel/shared/cron";
import {
  type AnonymousVolume,
  type Operation,
  Phase,
  type RepositorySnapshot,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import type { RecoveryWindow } from "@creel/shared/recovery-windows";
import { shownRepository } from "@creel/shared/repository";
import { hasSize } from "@creel/shared/shrink";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { PATH_LABEL } from "@creel/shared/volume-mounts";
import { involvesVolume, isActive, operationsIn, standbyOf } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { configIn, dueTimes, STATE_SERIES, settingsOf } from "../../volume-inventory/backup-settings.ts";
import {
  allRecordedInstances,
  isPerNodeInstance,
  unrecordedInstances,
} from "../../volume-inventory/instances.ts";
import {
  isOwnSnapshot,
  isRehearsal,
  recoveredAt,
  recoveryIn,
  snapshotText,
} from "../../volume-inventory/recovery.ts";
import { isLost, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { streamProblems } from "./continuous/status.ts";
import { placesOf } from "./coverage.ts";
import { restoreWarning } from "./nearly-empty.ts";
import { isNewerThanRecoveredState } from "./plan/newer-data.ts";
import { backupFailures, backupGaps, duplicateClusterProblems } from "./problems.ts";
import { resultOf } from "./results.ts";

const ACTIVITIES: Record<string, string> = {
  backup: "backing up",
  verify: "verifying",
  move: "moving to",
  restore: "restoring on",
};

/** The named volumes of all nodes, by name. */
export function describeVolumes(view: StoreView): ClusterVolume[] {
  const recorded = allRecordedInstances(view);
  const running = operationsIn(view).filter((each) => isActive(each) && each.phase > Phase.PHASE_WAITING);
  const all = [...recorded, ...unrecordedInstances(view, recorded)];
  const sent = sentVolumes(view);
  const isOnly = (instance: VolumeInstance) =>
    !all.some((other) => other !== instance && other.name === instance.name);
  const hasRecord = ({ name }: VolumeInstance) => view.of(BACKUP_RECORDS).get(name) !== undefined;
  const key = ({ name, hostname }: VolumeInstance) => `${name} ${hostname}`;
  return all
    .toSorted((a, b) => (key(a) < key(b) ? -1 : 1))
    .map((instance): ClusterVolume => {
      const operation = running.find(
        (each) => involvesVolume(each, instance.name) && each.fromNodeId === instance.nodeId,
      );
      const where = operation && operation.kind !== "verify" ? nodeName(view, operation.toNodeId) : "";
      const inheritsBackups = !instance.copy && hasRecord(instance) && isOnly(instance);
      const standby = standbyOf(view, instance);
      return {
        Name: instance.name,
        NodeID: instance.nodeId,
        Node: instance.hostname,
        State: instance.state,
        ...(instance.state === "present" && isLost(view, instance) && { DiskFailed: true }),
        Recorded: instance.copy !== undefined,
        Services: instance.services.map(({ spec }) => spec.name).sort(),
        PerNode: isPerNodeInstance(instance),
        Sent: sent.has(instance.name),
        Size: -1,
        Included: instance.included,
        Backup: resultOf(view, inheritsBackups ? instance.name : instance.series),
        ...(standby && { Standby: { Node: nodeName(view, standby.nodeId), At: timeText(standby.time) } }),
        Activity: operation ? `${ACTIVITIES[operation.kind]} ${where}`.trimEnd() : "",
      };
    });
}

/** The volumes that hold files uploaded by `creel up`. A stack may have no record, so mounts are checked too. */
function sentVolumes(view: StoreView): Set<string> {
  const recorded = view.list(STACK_RECORDS).flatMap(({ paths }) => paths);
  const mounted = view
    .services()
    .flatMap(({ spec }) => spec.task.container.mounts)
    .flatMap(({ source, subpath, volumeLabels }) =>
      PATH_LABEL in volumeLabels ? { volume: source, subpath } : [],
    );
  return new Set(
    [...recorded, ...mounted].flatMap(({ volume, subpath }) => (subpath === SENT_SUBPATH ? volume : [])),
  );
}

/** The settings of backups, what they cover, and their problems; without credentials. `anonymous`: as for {@link placesOf}. */
export function backupStatus(view: StoreView, now: Millis, anonymous?: AnonymousVolume[]): BackupStatus {
  const config = configIn(view);
  const due = config && !isRehearsal(view) ? dueTimes(config) : undefined;
  const recovered = recoveredAt(view);
  const Places = placesOf(view, anonymous);
  return {
    Repository: shownRepository(config?.repository?.location ?? ""),
    ...(config && { Settings: settingsOf(config) }),
    ...(due?.backup !== undefined && { NextRun: timeText(due.backup) }),
    ...(due?.verify !== undefined && { NextVerify: timeText(due.verify) }),
    Rehearsal: isRehearsal(view),
    ...(recoveryIn(view)?.blocksOutgoing && { BlocksOutgoing: true }),
    ...(recovered !== undefined && { RecoveredAt: timeText(recovered) }),
    State: resultOf(view, STATE_SERIES),
    Places,
    Problems: [
      ...backupFailures(view),
      ...streamProblems(view),
      ...backupGaps(view, Places, now),
      ...duplicateClusterProblems(view),
    ].map(({ text }) => text),
  };
}

function operationState(operation: Operation): VolumeOperation["State"] {
  if (isActive(operation)) return operation.phase === Phase.PHASE_WAITING ? "waiting" : "running";
  return operation.phase === Phase.PHASE_SUCCEEDED ? "succeeded" : "failed";
}

export function describeOperation(view: StoreView, operation: Operation): VolumeOperation {
  const { id, kind, phase, message, meta } = operation;
  const Points = operation.volumes.flatMap(({ name, points, snapshot }) => {
    const Warning = kind === "restore" && snapshot && restoreWarning(view, snapshot);
    return points
      ? {
          Volume: name,
          Reached: timeText(points.reached),
          Newest: timeText(points.newest),
          ...(points.shortfall && { Shortfall: points.shortfall }),
          ...(Warning && { Warning }),
        }
      : [];
  });
  return {
    ID: id,
    Kind: kind,
    Volumes: operation.volumes.map(({ name }) => name),
    From: nodeName(view, operation.fromNodeId),
    To: nodeName(view, operation.toNodeId),
    State: operationState(operation),
    Message: message || phaseText(operation),
    ...(kind === "move" && phase === Phase.PHASE_STOPPING && message !== "" && { WaitsForMember: true }),
    CreatedAt: timeText(meta?.createdAt ?? 0),
    ...(!isActive(operation) && { EndedAt: timeText(operation.phaseSince) }),
    StoppedMs: operation.stoppedFor,
    ...(operation.pausedFor > 0 && { PausedMs: operation.pausedFor }),
    ...(Points.length > 0 && { Points }),
    ...(operation.snapshot && { Source: snapshotText(view, operation.snapshot, operation.replay) }),
  };
}

export function describeSnapshot(
  view: StoreView,
  snapshot: RepositorySnapshot,
  windows: RecoveryWindow[],
): BackupSnapshot {
  const window = windows.find(
    ({ from, until, bases }) => from <= until && bases.some(({ id }) => id === snapshot.id),
  );
  return {
    ...(window && { Span: { From: timeText(window.from), Until: timeText(window.until) } }),
    ID: snapshot.id,
    Time: timeText(snapshot.time),
    Volume: snapshot.volume,
    Node: snapshot.hostname,
    Method: snapshot.method as BackupMethod,
    ClusterID: snapshot.clusterId,
    Own: isOwnSnapshot(view, snapshot),
    ...(isNewerThanRecoveredState(view, snapshot, window?.until) && { AfterState: true }),
    ...(hasSize(snapshot) && { Size: snapshot.bytes }),
  };
}

/** What an operation does in its current phase; empty once it has ended. */
function phaseText({ kind, phase, lastCopy }: Operation): string {
  switch (phase) {
    case Phase.PHASE_WAITING:
      return "waiting for earlier operations";
    case Phase.PHASE_RUNNING:
      return "begun";
    case Phase.PHASE_STOPPING:
      return "stopping the tasks";
    case Phase.PHASE_FINISHING:
      if (kind === "move") return "copying the rest";
      return lastCopy ? "making a last copy" : "switching over";
    case Phase.PHASE_INSTALLING:
    case Phase.PHASE_SWITCHING:
      return "switching over";
    case Phase.PHASE_STARTING:
      return "starting the tasks";
    case Phase.PHASE_RELEASING:
      return "cleaning up";
    default:
      return "";
  }
}
