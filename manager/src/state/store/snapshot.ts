import { CreelError, type Millis } from "@creel/shared";
import { clusterLevel, FEATURE_LEVEL, formatOfLevel } from "@creel/shared/features";
import { Snapshot, type TaskSet } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { migrateRecord } from "@creel/shared/migrations/raft";
import { inBatches } from "./batches.ts";
import { freeze } from "./freeze.ts";
import { Tables } from "./tables.ts";
import { type TaskGroup, type TaskRecord, TaskRow } from "./task-row.ts";
import type { StoreView } from "./view.ts";

const NEWEST_FORMAT = formatOfLevel(FEATURE_LEVEL);
/** Objects per slice; encoding them takes well below 3 ms. */
const MAX_OBJECTS = 128;

/**
 * Encodes the view in slices; concatenated, they are the snapshot. Each `next()` does a bounded amount of work, so that
 * the caller can do other work in between.
 */
export function* snapshotSlices(view: StoreView): Generator<Uint8Array> {
  const cluster = view.cluster().id === "" ? undefined : view.cluster();
  yield encode({ format: formatOfLevel(clusterLevel(cluster)), index: view.index, time: view.time, cluster });
  for (const nodes of inBatches(view.nodes(), MAX_OBJECTS)) yield encode({ nodes });
  for (const services of inBatches(view.services(), MAX_OBJECTS)) yield encode({ services });
  for (const networks of inBatches(view.networks(), MAX_OBJECTS)) yield encode({ networks });
  for (const secret of view.secrets()) yield encode({ secrets: [secret] });
  for (const config of view.configs()) yield encode({ configs: [config] });
  for (const volumes of inBatches(view.volumes(), MAX_OBJECTS)) yield encode({ volumes });
  for (const object of view.storedObjects()) yield encode({ objects: [object] });

  const numbers = new Map<TaskGroup, number>();
  let sets = new Map<TaskGroup, TaskSet>();
  let count = 0;
  for (const row of view.records()) {
    let set = sets.get(row.group);
    if (!set) {
      const known = numbers.get(row.group);
      const group = known ?? numbers.size + 1;
      numbers.set(row.group, group);
      set = { group, common: known === undefined ? commonOf(row.group) : undefined, tasks: [] };
      sets.set(row.group, set);
    }
    set.tasks.push(withoutCommon(row));
    if (++count === MAX_OBJECTS) {
      yield encode({ taskSets: [...sets.values()] });
      sets = new Map();
      count = 0;
    }
  }
  if (count > 0) yield encode({ taskSets: [...sets.values()] });
}

/** The whole snapshot in one buffer. */
export function encodeSnapshot(view: StoreView): Uint8Array {
  return Buffer.concat([...snapshotSlices(view)]);
}

/** Decodes a snapshot. */
export function readSnapshot(bytes: Uint8Array): { tables: Tables; index: number; time: Millis } {
  const snapshot = Snapshot.decode(bytes);
  if (snapshot.format < 1 || snapshot.format > NEWEST_FORMAT) {
    throw new CreelError("data_format_newer", {
      path: "the snapshot",
      found: snapshot.format,
      known: NEWEST_FORMAT,
    });
  }
  const tables = new Tables();
  tables.cluster = snapshot.cluster && freeze(snapshot.cluster);
  for (const node of snapshot.nodes) tables.nodes.put(freeze(node));
  for (const service of snapshot.services) {
    service.updateStatus = migrateRecord("update-status", service.updateStatus);
    tables.services.put(freeze(service));
  }
  for (const network of snapshot.networks) tables.networks.put(freeze(network));
  for (const secret of snapshot.secrets) tables.secrets.put(freeze(secret));
  for (const config of snapshot.configs) tables.configs.put(freeze(config));
  for (const volume of snapshot.volumes) tables.volumes.put(freeze(volume));
  for (const object of snapshot.objects) tables.tableOf(object.kind).put(freeze(object));
  const groups = new Map<number, TaskGroup>();
  for (const set of snapshot.taskSets) {
    const group = groups.get(set.group) ?? readGroup(set);
    groups.set(set.group, group);
    for (const task of set.tasks) tables.putTask(readTask(tables, group, task));
  }
  return { tables, index: snapshot.index, time: snapshot.time };
}

const EMPTY_SNAPSHOT = Snapshot.fromPartial({});

function encode(part: Partial<Snapshot>): Uint8Array {
  return Snapshot.encode({ ...EMPTY_SNAPSHOT, ...part }).finish();
}

const EMPTY_TASK = Task.fromPartial({});

function commonOf(group: TaskGroup): Task {
  return { ...EMPTY_TASK, ...group };
}

function withoutCommon(row: TaskRecord): Task {
  const { serviceId, spec, specVersion, serviceName, serviceLabels, ports, jobIteration, ...own } =
    row.toTask();
  return { ...EMPTY_TASK, ...own };
}

function readGroup({ group, common }: TaskSet): TaskGroup {
  if (!common?.spec) {
    throw new CreelError("storage_damaged", {
      path: "the snapshot",
      message: `task group ${group} is missing`,
    });
  }
  const { serviceId, serviceName, serviceLabels, spec, specVersion, ports, jobIteration } = common;
  return freeze({ serviceId, serviceName, serviceLabels, spec, specVersion, ports, jobIteration });
}

function readTask(tables: Tables, group: TaskGroup, task: Task): TaskRow {
  const row = new TaskRow(task.id, group);
  row.slot = task.slot;
  row.nodeId = tables.nodes.get(task.nodeId)?.id ?? task.nodeId;
  row.desiredState = task.desiredState;
  row.version = task.meta?.version ?? 0;
  row.createdAt = task.meta?.createdAt ?? 0;
  row.updatedAt = task.meta?.updatedAt ?? 0;
  row.runningSince = task.runningSince;
  row.promotedAt = task.promotedAt ?? 0;
  row.madeBy = tables.internCause(task.madeBy);
  row.stoppedBy = tables.internCause(task.stoppedBy);
  if (task.genericResources.length > 0) row.genericResources = freeze(task.genericResources);
  if (task.status) tables.setStatus(row, task.status);
  row.checkExit = task.status?.checkExit;
  row.attach(tables.taskNetworksOf(group, task.attachments), task.attachments);
  return row;
}
