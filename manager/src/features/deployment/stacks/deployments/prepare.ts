// Applies a deployment's networks, secrets and configs before its services, and propagates or reverts new values afterwards.

import { isDeepStrictEqual } from "node:util";
import { append, invalid } from "@creel/shared";
import type { Secret } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackChange } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { STACK_VALUES } from "@creel/shared/kinds/deployment";
import { nextRevision } from "../../../../control/secrets.ts";
import {
  dataOf,
  keepCompletedTasks,
  SECRETS,
  type SecretOrConfigKind,
  servicesUsing,
  setRevision,
} from "../../../../state/secrets-and-configs.ts";
import { filesOf, NEW_VALUE } from "../changes.ts";
import { updatedNetwork } from "../networks.ts";
import { type Round, rejectionOf, request } from "../round.ts";
import { outdatedValues } from "../target.ts";

/** The content of one of the stack's files. */
export function readValue({ view }: Round, id: string): Buffer {
  const value = view.of(STACK_VALUES).get(id);
  if (!value) throw invalid("the managers no longer have one of the stack's files: deploy it again");
  return value.data;
}

/** Applies the next network, secret or config change. Returns true if none is left. */
export function prepare(round: Round): boolean {
  if (round.deployment.state === "running") return true;
  // Commit this round's earlier actions first.
  if (round.actions.length > 0) return false;
  for (const change of round.deployment.changes) {
    const error = rejectionOf(() => applyChange(round, change));
    if (error !== undefined)
      throw invalid(`failed to ${change.action} ${change.kind} ${change.name}: ${error}`);
    // one at a time, so that each is checked against those before it
    if (round.actions.length > 0) return false;
  }
  return true;
}

function applyChange(round: Round, { kind, name, details }: StackChange): void {
  const { view, content } = round;
  if (kind === "service") return;
  if (kind === "network") {
    const spec = content.networks.find((each) => each.name === name);
    if (!view.networkByName(name)) request(round, { $case: "createNetwork", value: { spec } });
    const network = spec && updatedNetwork(view, spec)?.network;
    if (network) round.actions.push({ kind: { $case: "putNetwork", value: { network } } });
    return;
  }
  const { kind: of, file } = filesOf(content).find((each) => each.kind.name === kind && each.name === name)!;
  const [existing, data] = [of.byName(view, name), readValue(round, file.value)];
  if (!existing) {
    request(round, {
      $case: of === SECRETS ? "createSecret" : "createConfig",
      value: { spec: file.spec, data },
    });
    return;
  }
  const { labels } = file.spec;
  let next: Secret = { ...existing, spec: { ...existing.spec, labels } };
  if (details.includes(NEW_VALUE) && !dataOf(existing)?.equals(data)) {
    // Mark the rotation as completed, so that each service gets the value only through its own deployment step.
    const { add, rotation } = nextRevision(of, existing, data, round.requests);
    const completed = { ...rotation, state: "completed", completedAt: round.now } as const;
    next = { ...next, revisions: [...existing.revisions, add], revision: add.number, rotation: completed };
  } else if (isDeepStrictEqual({ ...labels }, { ...existing.spec.labels })) return;
  round.actions.push(of.put(next, existing.meta!.version));
}

/** The secrets and configs that have the value which this deployment gave them, each with the revision before it. */
function renewed(round: Round): { kind: SecretOrConfigKind; object: Secret; from: number }[] {
  const { view, content, deployment } = round;
  return filesOf(content).flatMap(({ kind, name }) => {
    const from = deployment.changes.find(
      (each) => each.kind === kind.name && each.name === name,
    )?.fromRevision;
    const object = kind.byName(view, name);
    const isOurs = object?.rotation?.from === from && object?.rotation?.state === "completed";
    return from && object && isOurs && object.revision !== from ? { kind, object, from } : [];
  });
}

/** Whether the deployment has given a new value to a secret or config that the service uses. */
export function usesNewValue(round: Round, serviceId: string): boolean {
  return renewed(round).some(({ kind, object }) =>
    servicesUsing(round.view, kind, object.id).some(({ id }) => id === serviceId),
  );
}

/** Starts a rotation for the services outside the deployment that still use an old value. */
export function propagateValues(round: Round): void {
  const { view } = round;
  for (const { kind, object } of renewed(round)) {
    const name = `${kind.name} ${object.spec.name}`;
    if (!servicesUsing(view, kind, object.id).some(({ spec }) => outdatedValues(view, spec).includes(name)))
      continue;
    const rotation = { ...object.rotation!, state: "rotating", completedAt: 0 } as const;
    round.actions.push(setRevision({ ...object, meta: undefined }, object.revision, rotation));
    append(round.actions, keepCompletedTasks(view, kind, object.id));
  }
}

/** Makes the values from before the deployment the current ones again. */
export function restoreValues(round: Round): void {
  for (const { kind, object, from } of renewed(round)) {
    if (!dataOf(object, from)) continue;
    const message = `deployment ${round.deployment.number} failed`;
    const rotation = { ...object.rotation!, state: "undone", completedAt: round.now, message } as const;
    round.actions.push(kind.put({ ...object, revision: from, rotation }, 0));
  }
}
