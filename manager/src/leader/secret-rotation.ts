import { append, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Rotation, Secret, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { type Verdict, verdictOf } from "../diagnostics/causes/verdict.ts";
import { rollBack } from "../orchestration/loops/actions.ts";
import type { Loop } from "../orchestration/loops/loop.ts";
import {
  isSameServiceSpec,
  keepCompletedTasks,
  pinnedRevisions,
  SECRETS_AND_CONFIGS,
  type SecretOrConfigKind,
  servicesUsing,
  setRevision,
} from "../state/secrets-and-configs.ts";
import { isFinished, isJob, type StoreView, stackOf } from "../state/store/mod.ts";

/**
 * If no service of the stack changes for this long, the client is assumed gone and the staged value is rolled out to the rest.
 */
const STAGED_PAUSE_MS = 15_000;
const MAX_STAGED_MS = 600_000;

/** A rotation that is staged or rolling out. */
interface OpenRotation {
  view: StoreView;
  kind: SecretOrConfigKind;
  object: Secret;
  rotation: Rotation;
  now: Millis;
}

/**
 * Finishes rotations of secrets and configs: a rotation is completed when all services use the new revision, and undone
 * for all services when the update of one fails. Removes revisions that are no longer used.
 */
export const secretRotation: Loop = (view, _changed, { now }) => {
  const actions: Action[] = [];
  let wakeAt = Number.POSITIVE_INFINITY;
  for (const kind of SECRETS_AND_CONFIGS) {
    for (const object of kind.all(view)) {
      const { rotation } = object;
      if (rotation?.state === "rotating") append(actions, advance({ view, kind, object, rotation, now }));
      else if (rotation?.state === "staged") {
        const open = { view, kind, object, rotation, now };
        const until = stagedUntil(open);
        const due = advanceStaged(open, until <= now);
        if (due.length === 0) wakeAt = Math.min(wakeAt, until);
        append(actions, due);
      } else if (object.revisions.length > 1 && !currentDeployment(view, stackOf(object)))
        append(actions, removeUnused(view, kind, object));
    }
  }
  return { actions, wakeAt };
};

/** The deadline for the stack's services to pick up a staged value with their own updates. */
function stagedUntil({ view, kind, object, rotation: { to, startedAt } }: OpenRotation): Millis {
  const stack = view.servicesOfStack(stackOf(object));
  if (stack.every(({ spec }) => pinnedRevisions(kind, spec, object.id).every((revision) => revision === to)))
    return 0;
  const lastChange = stack.reduce((last, { meta }) => Math.max(last, meta?.updatedAt ?? 0), startedAt);
  return Math.min(lastChange + STAGED_PAUSE_MS, startedAt + MAX_STAGED_MS);
}

function advanceStaged(open: OpenRotation, isDue: boolean): Action[] {
  const { view, kind, object, rotation } = open;
  const updated = servicesUsing(view, kind, object.id).filter(
    ({ updateStatus }) => (updateStatus?.startedAt ?? 0) >= rotation.startedAt,
  );
  const undo = undoIfFailed(open, updated);
  if (undo.length > 0 || !isDue) return undo;
  const rotating = setRevision(object, rotation.to, { ...rotation, state: "rotating" });
  const behind = (service: Service) =>
    pinnedRevisions(kind, service.spec, object.id).some((n) => n !== rotation.to);
  return servicesUsing(view, kind, object.id).some(behind)
    ? [rotating, ...keepCompletedTasks(view, kind, object.id)]
    : [rotating];
}

function advance(open: OpenRotation): Action[] {
  const { view, kind, object, rotation, now } = open;
  const services = servicesUsing(view, kind, object.id);
  const undo = undoIfFailed(open, services);
  if (undo.length > 0 || !services.every((service) => isUpdated(open, service))) return undo;
  return [setRevision(object, rotation.to, { ...rotation, state: "completed", completedAt: now })];
}

/**
 * Undoes the rotation if it failed for one of these services. Spec changes deployed together with the value are rolled back
 * too.
 */
function undoIfFailed(open: OpenRotation, services: Service[]): Action[] {
  const { view, kind, object, rotation, now } = open;
  for (const service of services) {
    const failure = failureOf(open, service);
    if (failure === undefined) continue;
    const message = `service ${service.spec.name}: ${failure}`;
    const text = `rotation of ${kind.name} ${object.spec?.name} undone: ${message}`;
    const status = { state: "rollback_started", startedAt: now, completedAt: 0, message: text } as const;
    const changedTogether = ({ spec, previousSpec, jobStatus }: Service) =>
      jobStatus === undefined &&
      pinnedRevisions(kind, spec, object.id).includes(rotation.to) &&
      pinnedRevisions(kind, previousSpec, object.id).includes(rotation.from) &&
      !isSameServiceSpec(spec, previousSpec);
    return [
      ...servicesUsing(view, kind, object.id)
        .filter(changedTogether)
        .map((each) => rollBack(each, status)),
      setRevision(object, rotation.from, { ...rotation, state: "undone", completedAt: now, message }),
      ...keepCompletedTasks(view, kind, object.id),
    ];
  }
  return [];
}

function verdictOn({ view, now, rotation: { startedAt } }: OpenRotation, service: Service): Verdict {
  return verdictOf(view, service, now, { since: startedAt, timeoutMs: -1, failsWithRollback: "begun" });
}

/** Why the service does not change to the new revision; undefined if it did, or may still do so. */
function failureOf(open: OpenRotation, service: Service): string | undefined {
  const { kind, object, rotation } = open;
  // a service that is stuck for an unrelated reason, such as a lack of capacity, does not fail the rotation
  const { state, cause } = verdictOn(open, service);
  if (state !== "paused" && state !== "rolled-back")
    return pinnedRevisions(kind, service.spec, object.id).some((revision) => revision !== rotation.to)
      ? "it was rolled back to the previous revision"
      : undefined;
  return [service.updateStatus?.message, cause?.task?.err].filter(Boolean).join(": ");
}

/** Jobs are not run again for a rotation; their next tasks use the new value. */
function isUpdated(open: OpenRotation, service: Service): boolean {
  return isJob(service) || verdictOn(open, service).isReplaced;
}

function removeUnused(view: StoreView, kind: SecretOrConfigKind, object: Secret): Action[] {
  const used = new Set([object.revision]);
  for (const service of servicesUsing(view, kind, object.id)) {
    for (const revision of pinnedRevisions(kind, service.spec, object.id)) used.add(revision);
    // a rollback restores a program together with the value that was deployed for it
    for (const earlier of [service.previousSpec, service.rollbackTarget?.spec])
      if (!isSameServiceSpec(service.spec, earlier))
        for (const revision of pinnedRevisions(kind, earlier, object.id)) used.add(revision);
    for (const task of view.recordsOfService(service.id)) {
      if (isFinished(task)) continue;
      for (const ref of kind.refs(task.spec)) if (ref.id === object.id) used.add(ref.revision);
    }
  }
  const revisions = object.revisions.filter(({ number }) => used.has(number));
  if (revisions.length === object.revisions.length) return [];
  return [kind.put({ ...object, revisions }, object.meta?.version ?? 0)];
}
