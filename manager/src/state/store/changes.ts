import type { ErrorCode, Millis } from "@creel/shared";
import type { StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import type {
  Config,
  Network,
  Node,
  Secret,
  Service,
  VolumeRecord,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskRecord } from "./task-row.ts";

/** The change of one object: `before` is missing if it was created, `after` if it was removed. */
export type Change<T> =
  | { readonly before: T | undefined; readonly after: T }
  | { readonly before: T; readonly after: undefined };

/** An action, or one item of its list, that was refused. */
export interface Refusal {
  /** Position of the action in its entry. */
  readonly action: number;
  /** Position in the action's list; -1 if the whole action was refused. */
  readonly item: number;
  readonly code: ErrorCode;
  readonly params: Record<string, string | number>;
}

/** The changes of one log entry, or of several merged ones. */
export interface ChangeSet {
  /** Log index before, and after. */
  readonly from: number;
  readonly index: number;
  /** Time of the (last) entry. */
  readonly time: Millis;
  /** Everything may have changed, so that the whole view has to be examined. The maps are empty. */
  readonly full: boolean;
  readonly cluster: boolean;
  readonly nodes: ReadonlyMap<string, Change<Node>>;
  readonly services: ReadonlyMap<string, Change<Service>>;
  readonly networks: ReadonlyMap<string, Change<Network>>;
  readonly secrets: ReadonlyMap<string, Change<Secret>>;
  readonly configs: ReadonlyMap<string, Change<Config>>;
  readonly volumes: ReadonlyMap<string, Change<VolumeRecord>>;
  /** Objects of the kinds declared with `defineKind`; read them with `changesOf`. */
  readonly objects: ReadonlyMap<string, Change<StoredObject>>;
  readonly tasks: ReadonlyMap<string, Change<TaskRecord>>;
  readonly refusals: readonly Refusal[];
}

const TABLES = [
  "nodes",
  "services",
  "networks",
  "secrets",
  "configs",
  "volumes",
  "objects",
  "tasks",
] as const;

/** A change set that is being recorded. */
export type ChangeLog = {
  -readonly [K in keyof ChangeSet]: ChangeSet[K] extends ReadonlyMap<string, infer C>
    ? Map<string, C>
    : ChangeSet[K];
} & { refusals: Refusal[] };

/** A change set without changes: at the start of an entry, or for a loop that runs because its `wakeAt` has come. */
export function noChange(index: number, time: Millis): ChangeSet {
  return {
    from: index,
    index,
    time,
    full: false,
    cluster: false,
    nodes: new Map(),
    services: new Map(),
    networks: new Map(),
    secrets: new Map(),
    configs: new Map(),
    volumes: new Map(),
    objects: new Map(),
    tasks: new Map(),
    refusals: [],
  };
}

/** Everything may have changed: after a restore, or when a leader starts. */
export function fullChange(index: number, time: Millis): ChangeSet {
  return { ...noChange(index, time), from: 0, full: true, cluster: true };
}

export function isEmpty(c: ChangeSet): boolean {
  return !c.full && !c.cluster && TABLES.every((name) => c[name].size === 0);
}

/**
 * Merges two successive change sets; `first` must not be used afterwards. Refusals are dropped, as their positions are
 * only valid within one entry.
 */
export function mergeChanges(first: ChangeSet, second: ChangeSet): ChangeSet {
  if (first.full || second.full) return { ...fullChange(second.index, second.time), from: first.from };
  const merged = { ...second, from: first.from, cluster: first.cluster || second.cluster, refusals: [] };
  for (const name of TABLES) merged[name] = mergeMaps<unknown>(first[name], second[name]) as never;
  return merged;
}

/** Maps created by merging. Only the merged set refers to them, so the next merge may extend them in place. */
const merges = new WeakSet<object>();

function mergeMaps<T>(first: ReadonlyMap<string, Change<T>>, second: ReadonlyMap<string, Change<T>>) {
  if (first.size === 0) return second;
  if (second.size === 0) return first;
  const merged = merges.has(first) ? (first as Map<string, Change<T>>) : new Map(first);
  merges.add(merged);
  for (const [id, change] of second) noteChange(merged, id, change.before, change.after);
  return merged;
}

/** Adds the change of an object to its earlier changes. */
export function noteChange<T>(
  map: Map<string, Change<T>>,
  id: string,
  before: T | undefined,
  after: T | undefined,
): void {
  const known = map.get(id);
  const first = known ? known.before : before;
  if (first === undefined && after === undefined) map.delete(id);
  else map.set(id, { before: first, after } as Change<T>);
}
