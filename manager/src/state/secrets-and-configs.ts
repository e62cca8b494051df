import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  type Config,
  type Revision,
  type Rotation,
  type Secret,
  type SecretReference,
  type Service,
  type ServiceSpec,
  type TaskSpec,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { specDifferences } from "@creel/shared/spec-differences";
import { restartConditionOf } from "@creel/shared/stack";
import { inBatches, isJob, type StoreView } from "./store/mod.ts";

/** Accessors for either secrets or configs: they have the same shape, in separate tables. */
export interface SecretOrConfigKind {
  readonly name: "secret" | "config";
  /** Exclusive limit of a value's size. */
  readonly maxBytes: number;
  all(view: StoreView): Secret[];
  get(view: StoreView, id: string): Secret | undefined;
  byName(view: StoreView, name: string): Secret | undefined;
  put(object: Secret, ifVersion: number): Action;
  remove(id: string): Action;
  refs(task: TaskSpec | undefined): SecretReference[];
}

export const SECRETS: SecretOrConfigKind = {
  name: "secret",
  maxBytes: 500 << 10,
  all: (view) => view.secrets(),
  get: (view, id) => view.secret(id),
  byName: (view, name) => view.secretByName(name),
  put: (secret, ifVersion) => ({ kind: { $case: "putSecret", value: { secret, ifVersion } } }),
  remove: (id) => ({ kind: { $case: "removeSecret", value: id } }),
  refs: (task) => task?.container?.secrets ?? [],
};

export const CONFIGS: SecretOrConfigKind = {
  name: "config",
  maxBytes: 1000 << 10,
  all: (view) => view.configs(),
  get: (view, id) => view.config(id),
  byName: (view, name) => view.configByName(name),
  put: (config: Config, ifVersion) => ({ kind: { $case: "putConfig", value: { config, ifVersion } } }),
  remove: (id) => ({ kind: { $case: "removeConfig", value: id } }),
  refs: (task) => task?.container?.configs ?? [],
};

export const SECRETS_AND_CONFIGS: readonly SecretOrConfigKind[] = [SECRETS, CONFIGS];

/** Compares specs, ignoring the fields that the cluster sets: secret and config revisions, awaited ports, autoscaled replicas. */
export function isSameServiceSpec(a: ServiceSpec | undefined, b: ServiceSpec | undefined): boolean {
  if (!a || !b) return a === b;
  return specDifferences(policyOf(a).scaling ? { ...a, mode: b.mode } : a, b).length === 0;
}

/** The services whose current spec uses the secret or config. */
export function servicesUsing(view: StoreView, kind: SecretOrConfigKind, id: string): Service[] {
  return view.services().filter(({ spec }) => pinnedRevisions(kind, spec, id).length > 0);
}

/** The revisions of the secret or config that a spec is pinned to. */
export function pinnedRevisions(
  kind: SecretOrConfigKind,
  spec: ServiceSpec | undefined,
  id: string,
): number[] {
  return kind
    .refs(spec?.task)
    .filter((ref) => ref.id === id)
    .map((ref) => ref.revision);
}

/**
 * The actions that follow a change of the current revision: tasks that have completed and are not restarted count as tasks of the
 * new spec, so that they do not run again.
 */
export function keepCompletedTasks(view: StoreView, kind: SecretOrConfigKind, id: string): Action[] {
  return servicesUsing(view, kind, id).flatMap((service) => {
    if (isJob(service) || restartConditionOf(service.spec) === "any") return [];
    const completed = view
      .recordsOfService(service.id)
      .filter(
        (task) => task.state === TaskState.TASK_STATE_COMPLETE && task.specVersion === service.specVersion,
      );
    return inBatches(completed.map((task) => task.id)).map(
      (taskIds): Action => ({ kind: { $case: "adoptTasks", value: { serviceId: service.id, taskIds } } }),
    );
  });
}

/** Makes `revision` the current one. `add` is its value, if that is new. */
export function setRevision(
  { id, meta }: Secret,
  revision: number,
  rotation: Rotation,
  add?: Revision,
): Action {
  const value = { id, revision, add, forget: [], rotation, ifVersion: meta?.version ?? 0 };
  return { kind: { $case: "setRevision", value } };
}

/** A value of a secret or config: by default the current one. */
export function dataOf(object: Secret | undefined, revision = object?.revision): Buffer | undefined {
  return object?.revisions.find(({ number }) => number === revision)?.data;
}
