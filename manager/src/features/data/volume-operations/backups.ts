// The operations that change no volume: backup, verify, prune.
import { CreelError, isCreelError, isNonEmpty, type Millis, messageOf, type NonEmpty } from "@creel/shared";
import type { LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Lineage } from "@creel/shared/gen/cluster/v1/lineage.ts";
import {
  type BackUpVolume,
  BackupRecord,
  type Failure,
  RepositorySnapshot,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS, LOG_STREAMS } from "@creel/shared/kinds/backups";
import { headOf, relationTo } from "@creel/shared/lineage";
import { allows, placeOn, placeText } from "@creel/shared/places";
import { isFolder } from "@creel/shared/volume-mounts";
import {
  changeConfig,
  PRUNE_RECORD,
  requireConfig,
  STATE_SERIES,
} from "../../volume-inventory/backup-settings.ts";
import { homeOn } from "../../volume-inventory/directories.ts";
import { instancesNamed } from "../../volume-inventory/instances.ts";
import { dumpOf, isWholeDump } from "../../volume-inventory/labels.ts";
import { requireWritableRepository, writerOf } from "../../volume-inventory/recovery.ts";
import { formatVolumeName, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { WalStreamClient } from "../backups/continuous/nodes.ts";
import { chainFor, hasLeftChain } from "../backups/continuous/streams.ts";
import { detectShrink } from "../backups/nearly-empty.ts";
import { type OperationContext, type OperationOutcome, permanentError } from "./context.ts";
import { backUpState, prune } from "./repository.ts";
import { verify } from "./verify.ts";

const METHODS: Record<string, string> = {
  snapshot: "from a snapshot of its file system",
  dump: "by its dump command",
  base: "as a base backup",
  pause: "with a pause of its tasks",
  idle: "while nothing wrote to it",
};

/** Runs a backup, verification or prune, then stores the result and finishes the operation in one write. */
export async function runAndRecord(work: OperationContext): Promise<void> {
  const { kind, volumes, accept } = work.operation;
  const instances = instancesOf(work);
  const ids = volumes.map(({ name }, i) => instances[i]?.series ?? name);
  if (ids.length === 0) ids.push(kind === "prune" ? PRUNE_RECORD : STATE_SERIES);
  const found = instances.filter((instance) => instance !== undefined);
  if (accept && isNonEmpty(found) && found.every(({ name, state }) => isFolder(name) && state !== "present"))
    return await acceptLoss(work, found);
  const attempt = async (): Promise<OperationOutcome> => {
    const gone = volumes.find((_, i) => !instances[i]);
    if (gone)
      throw permanentError(
        `${formatVolumeName(gone.name)} ${isFolder(gone.name) ? "is no longer mounted; its data is kept" : "is gone"}`,
      );
    if (kind === "verify") return await verify(work, found);
    requireWritableRepository(work.view);
    if (kind === "prune") return await prune(work);
    return await (isNonEmpty(found) ? backUp(work, found) : backUpState(work));
  };
  const field = kind === "verify" ? "verifyFailure" : "failure";
  const outcome = await work
    .retry(attempt)
    .catch((error: unknown): OperationOutcome => ({ error, message: "" }));
  const message = [outcome.message, outcome.error ? messageOf(outcome.error) : ""]
    .filter(Boolean)
    .join(", but ");
  const writes = (): ObjectWrite[] => [
    ...ids.map((id) => {
      const before = work.view.of(BACKUP_RECORDS).get(id) ?? BackupRecord.fromPartial({ id });
      const failed = outcome.error ? failureOf(work, outcome.error, before[field]) : undefined;
      return BACKUP_RECORDS.put({ ...before, ...outcome.records?.get(id), [field]: failed });
    }),
    ...(outcome.config ? [changeConfig(work.view, outcome.config)] : []),
  ];
  await work.finish(!outcome.error, message, writes);
}

function failureOf({ context }: OperationContext, error: unknown, before: Failure | undefined): Failure {
  const damaged = isCreelError(error, "backup_damaged") || before?.damaged === true;
  return { at: context.clock.now(), message: messageOf(error), count: (before?.count ?? 0) + 1, damaged };
}

/** The operation's volumes, which may have moved while it waited. */
function instancesOf({ operation, view }: OperationContext): (VolumeInstance | undefined)[] {
  return operation.volumes.map(({ name }) => {
    const instances = instancesNamed(view, name);
    return instances.find(({ nodeId }) => instances.length === 1 || nodeId === operation.fromNodeId);
  });
}

/** Deletes the backup records of lost directories. Their backups stay in the repository. */
async function acceptLoss(work: OperationContext, instances: NonEmpty<VolumeInstance>): Promise<void> {
  const message = `the loss of its data on ${instances[0].hostname} is accepted`;
  await work.finish(true, message, () => instances.map(({ series }) => BACKUP_RECORDS.remove(series)));
}

async function backUp(
  work: OperationContext,
  instances: NonEmpty<VolumeInstance>,
): Promise<OperationOutcome> {
  const { nodeId } = instances[0];
  const recordOf = ({ series }: VolumeInstance) => work.view.of(BACKUP_RECORDS).get(series);
  for (const { name, state, hostname, nodeId: other } of instances) {
    if (other !== nodeId) throw permanentError(`${formatVolumeName(name)} has moved meanwhile`);
    const place = placeOn(work.view.node(nodeId), name);
    if (place && !allows(place, "read")) throw permanentError(placeText(place, hostname));
    if (isFolder(name) && ["missing", "node removed"].includes(state))
      throw new CreelError("operation_failed", {
        message: `the data of ${name} was on ${hostname}, whose disk is no longer in the cluster: run creel backup restore ${name}, or accept the loss with creel backup run --accept ${name}`,
      });
  }
  const isDamaged = instances.some((instance) => recordOf(instance)?.verifyFailure?.damaged);
  const mayRepair = isDamaged && !requireConfig(work.view).keepAll;
  const advice = mayRepair ? (await work.step(nodeId, { $case: "repair", value: {} })).message : "";
  const { snapshots, message } = await createSnapshots(work, instances);
  const records = new Map<string, Partial<BackupRecord>>();
  for (const [i, instance] of instances.entries()) {
    const last = snapshots[i]!;
    const shrink = work.operation.accept
      ? undefined
      : detectShrink(recordOf(instance), last, instances.map(recordOf));
    const node = work.view.node(nodeId);
    records.set(instance.series, {
      last,
      shrink,
      home: node && isFolder(instance.name) ? homeOn(node) : undefined,
    });
  }
  if (!isDamaged) return { records, message };
  // restic deduplicates against existing data, so the new backup may share the damage.
  try {
    const { records: verified, message: result } = await verify(work, instances, snapshots);
    for (const [id, record] of records)
      records.set(id, { ...record, ...verified?.get(id), verifyFailure: undefined });
    return { records, message: `${message}; ${result}` };
  } catch (error) {
    const text = `it cannot be restored: ${messageOf(error)}${advice && `; ${advice}`}`;
    return { records, message, error: permanentError(text) };
  }
}

/** Backs up the instances on their node. Returns the snapshots in the same order. */
async function createSnapshots(
  work: OperationContext,
  instances: NonEmpty<VolumeInstance>,
): Promise<{ snapshots: RepositorySnapshot[]; message: string }> {
  const streams = work.view.of(LOG_STREAMS);
  const lineages = await work.checkLineage(instances, { advance: true });
  const { view } = work;
  const { maxPause, keepAll } = requireConfig(view);
  const notes: string[] = [];
  const volumes: BackUpVolume[] = [];
  for (const instance of instances) {
    const { name, hostname, series, createdAt, services } = instance;
    const [lineage, stream] = [lineages.get(name), streams.get(series)];
    const generation = lineage && headOf(lineage);
    let chain = chainFor(view, instance);
    // a base backup of rewound data would corrupt a replay of the chain's WAL
    if (chain?.id && stream && (hasLeftChain(lineage, stream) || (await isReceiverRewound(work, stream))))
      chain = { ...chain, id: "", layout: undefined };
    const [clusterId, writer] = [view.cluster().id, writerOf(view)];
    const as = RepositorySnapshot.fromPartial({
      series,
      volume: name,
      hostname,
      clusterId,
      writer,
      generation,
      line: lineOf(view.of(BACKUP_RECORDS).get(series)?.last, lineage, work.context.clock.now()),
    });
    const dump = dumpOf(services, name);
    const isWhole = dump && isWholeDump(dump, services, name);
    if (dump && !isWhole) notes.push(`a dump would have only one service's part of ${name}`);
    volumes.push({ as, createdAt, maxPause, dump: isWhole ? dump : undefined, chain });
  }
  const { nodeId } = instances[0];
  const result = await work.step(nodeId, { $case: "backUpVolumes", value: { volumes, keepAll } });
  const snapshots = instances.flatMap(
    ({ name }) => result.snapshots.find(({ volume }) => volume === name) ?? [],
  );
  const ids = snapshots.map(({ id }) => id.slice(0, 8)).join(", ");
  const methods = [...new Set(snapshots.map(({ method }) => METHODS[method]))].join(" and ");
  if (result.paused) notes.unshift(`the pause took ${(result.pausedFor / 1000).toFixed(1)} s`);
  await work.update((operation) => ({ ...operation, pausedFor: result.pausedFor }));
  return {
    snapshots,
    message: [`backed up as ${ids}, ${methods}`, ...notes, result.message].filter(Boolean).join("; "),
  };
}

/** Data that lacks writes of its last backup begins a new line, which keeps that backup from expiring. */
function lineOf(
  last: RepositorySnapshot | undefined,
  lineage: Lineage | undefined,
  now: Millis,
): number | undefined {
  const hasLeft = lineage && last?.generation && relationTo(lineage, last.generation) !== "descends";
  return hasLeft ? Math.floor(now) : last?.line;
}

/** Only a receiver on the database's own node is rewound with it. It finds that out before an upload. */
async function isReceiverRewound(
  work: OperationContext,
  { nodeId, receiverId, chain }: LogStream,
): Promise<boolean> {
  if (receiverId !== nodeId) return false;
  const receivers = new WalStreamClient(work.context.peers, work.signal);
  return (
    (await receivers.request(work.view, { nodeId, chainId: chain.id }, "store")).supersededBy !== undefined
  );
}
