import type { Millis } from "@creel/shared";
import type { RewindTime } from "@creel/shared/gen/cluster/v1/actions.ts";
import { freeze } from "./freeze.ts";
import type { Transaction } from "./transaction.ts";
import { StoreView } from "./view.ts";

/** The timestamp fields of the core's objects. Part of the log's format: all managers must agree on it. */
const TIMES = new Set(
  "createdAt updatedAt runningSince at since startedAt completedAt endedAt lastExecution".split(" "),
);
/** These fields contain user-defined keys, or times from other machines' clocks. */
const SKIPPED = new Set(["spec", "previousSpec", "rollbackTarget", "description"]);

type TimeMap = (time: Millis) => Millis;

/** Applies `map` to the named numeric fields at any depth. Returns a copy that shares the unchanged parts. */
export function mapTimes<T>(value: T, fields: ReadonlySet<string>, map: TimeMap): T {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
  const changes = Object.entries(value).flatMap(([name, old]): [string, unknown][] => {
    if (SKIPPED.has(name)) return [];
    const mapped = typeof old === "number" && fields.has(name) ? map(old) : mapTimes(old, fields, map);
    return mapped === old ? [] : [[name, mapped]];
  });
  if (changes.length === 0) return value;
  return Object.assign(Array.isArray(value) ? [...value] : { ...value }, Object.fromEntries(changes)) as T;
}

/** Calls `map` for the times of the core's objects. With a transaction, it stores the results. */
export function mapCoreTimes(view: StoreView, map: TimeMap, tx?: Transaction): void {
  const update = <T extends object>(object: T, put: (changed: T) => void): void => {
    const changed = mapTimes(object, TIMES, map);
    if (changed !== object) put(freeze(changed));
  };
  update(view.cluster(), (cluster) => tx?.setCluster(cluster));
  for (const each of view.nodes()) update(each, (node) => tx?.nodes.replace(node));
  for (const each of view.services()) update(each, (service) => tx?.services.replace(service));
  for (const each of view.secrets()) update(each, (secret) => tx?.secrets.replace(secret));
  for (const each of view.configs()) update(each, (config) => tx?.configs.replace(config));
  for (const task of view.records()) {
    const { createdAt, updatedAt, runningSince, madeBy, stoppedBy } = task;
    update({ createdAt, updatedAt, runningSince, madeBy, stoppedBy }, (times) =>
      tx?.replaceTask(Object.assign(task.clone(), times, { statusAt: times.updatedAt })),
    );
  }
}

/** Replaces times that a wrong clock has put into the future. Versions stay. */
export function rewindTime(tx: Transaction, { from, to }: RewindTime): undefined {
  const table = new Map(from.map((time, i) => [time, to[i]]));
  mapCoreTimes(
    new StoreView(tx.tables, tx.index, tx.time),
    (time) => table.get(time) ?? Math.min(time, tx.time),
    tx,
  );
}
