// The change that most likely made a site fail.
import type { Millis } from "@creel/shared";
import { commitText, toCommit } from "@creel/shared/commit";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { deploymentsOf, previousDeployment } from "@creel/shared/kinds/deployment";
import {
  involvesVolume,
  isActive,
  operationsIn,
  replacementText,
  replacesData,
} from "../../../state/locations/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { allInstances } from "../../volume-inventory/instances.ts";

/** A restore or move is blamed only for failures that begin within this time after it ends. */
const BLAME_WINDOW_MS = 120_000;

interface Change {
  at: Millis;
  text: string;
}

/** The last change of a service or its data before its failure, with the rollback command if there is one. */
export function changeBefore(view: StoreView, service: Service, since: Millis): Change | undefined {
  const [data, release] = [dataChange(view, service, since), releaseBefore(view, service, since)];
  return data && data.at >= (release?.at ?? 0) ? data : release;
}

/** A restore or move that stopped the service, or another one of its stack, such as its database. */
function dataChange(view: StoreView, service: Service, since: Millis): Change | undefined {
  const stack = stackOf(service);
  const isRelated = (other: Service): boolean =>
    other.id === service.id || (stack !== undefined && stackOf(other) === stack);
  const operation = operationsIn(view)
    .filter((each) => replacesData(each) && each.stoppedAt > 0)
    .filter(
      (each) => isActive(each) || (each.stoppedAt <= since && since < each.phaseSince + BLAME_WINDOW_MS),
    )
    .findLast((each) =>
      allInstances(view).some(({ name, services }) => involvesVolume(each, name) && services.some(isRelated)),
    );
  if (!operation) return undefined;
  const { kind, volumes, stoppedAt } = operation;
  const text = isActive(operation)
    ? replacementText(view, operation)
    : `a ${kind} of ${volumes.map(({ name }) => name).join(", ")} came just before it`;
  return { at: stoppedAt, text };
}

function releaseBefore(view: StoreView, service: Service, since: Millis): Change | undefined {
  const stack = stackOf(service);
  const history = deploymentsOf(view, stack);
  // another service of the stack, such as its database, may be what has changed
  const deployment = history.findLast(
    ({ startedAt, undone, changes }) => startedAt > 0 && startedAt <= since && !undone && changes.length > 0,
  );
  const { updateStatus: update, previousSpec, spec } = service;
  const isDuringDeployment = (at: Millis) =>
    history.some(({ startedAt, endedAt }) => startedAt <= at && at <= (endedAt || at));
  // after a rollback, the previous spec is the abandoned one, so do not suggest returning to it
  const isManualUpdate =
    update && previousSpec && !update.state.startsWith("rollback") && !isDuringDeployment(update.startedAt);
  if (isManualUpdate && update.startedAt <= since && update.startedAt > (deployment?.startedAt ?? 0)) {
    const text = `an update of ${spec?.name} came ${timeBefore(update.startedAt, since)}; to roll back: creel service rollback ${spec?.name}`;
    return { at: update.startedAt, text };
  }
  if (!deployment) return undefined;
  const { number, author, startedAt } = deployment;
  const earlier = previousDeployment(history.filter((each) => each.number <= number));
  const rollbackAdvice = earlier ? `; to roll back: creel stack rollback ${stack} ${earlier.number}` : "";
  const commit = toCommit(deployment.commit);
  const origin = [author && `by ${author}`, commit && commitText(commit)].filter(Boolean).join(", ");
  const text = `deployment ${number} of ${stack}${origin && ` (${origin})`} came ${timeBefore(startedAt, since)}${rollbackAdvice}`;
  return { at: startedAt, text };
}

/** Formats the gap between a change and the failure, so that the user can judge whether they are related. */
function timeBefore(at: Millis, since: Millis): string {
  const minutes = Math.floor((since - at) / 60_000);
  if (minutes < 2) return "just before it";
  if (minutes < 120) return `${minutes} minutes before it`;
  return minutes < 48 * 60
    ? `${Math.floor(minutes / 60)} hours before it`
    : `${Math.floor(minutes / 1440)} days before it`;
}
