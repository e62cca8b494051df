import { isDeepStrictEqual } from "node:util";
import { CreelError, invalid, maxOf, newId } from "@creel/shared";
import type {
  Revision,
  Rotation,
  Secret,
  SecretSpec,
  Service,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  dataOf,
  keepCompletedTasks,
  type SecretOrConfigKind,
  servicesUsing,
  setRevision,
} from "../state/secrets-and-configs.ts";
import { type StoreView, stackOf } from "../state/store/mod.ts";
import type { Proposal, RequestContext } from "./proposal.ts";
import { checkTemplate } from "./templates.ts";

const NAME = /^[a-zA-Z0-9](?:[a-zA-Z0-9-_.]*[a-zA-Z0-9])?$/;
const MAX_NAME = 64;

/** Creates a secret or config. */
export function createSecretOrConfig(
  kind: SecretOrConfigKind,
  spec: SecretSpec,
  data: Buffer,
  { view, random, clock }: RequestContext,
): Proposal {
  if (spec.name === "") throw invalid("name must be provided");
  if (spec.name.length > MAX_NAME || !NAME.test(spec.name)) {
    throw invalid(
      "invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]",
    );
  }
  const driver = spec.templating?.name ?? "";
  if (driver !== "" && driver !== "golang") {
    throw invalid(`unknown template driver ${driver}: use golang or none`);
  }
  if (!spec.driver || data.length > 0) checkValue(kind, spec, data);
  else if (kind.name === "config") throw invalid("only secrets can have a driver");
  if (kind.byName(view, spec.name)) throw new CreelError(`${kind.name}_name_taken`, { name: spec.name });
  const object = {
    id: newId(random),
    meta: undefined,
    spec: driver === "" ? { ...spec, templating: undefined } : spec,
    revisions: [{ number: 1, data, createdAt: clock.now() }],
    revision: 1,
    rotation: undefined,
  };
  return { actions: [kind.put(object, 0)], id: object.id, warnings: [] };
}

/**
 * Changes the labels and the value. A new value is a rotation, so that `docker stack deploy` applies a file that was
 * edited. For the services of a stack it is staged: each takes it with its next update, together with its other changes.
 */
export function updateSecretOrConfig(
  kind: SecretOrConfigKind,
  { id, version, spec, data }: { id: string; version: number; spec: SecretSpec; data: Buffer },
  context: RequestContext,
): Proposal {
  const existing = findSecretOrConfig(kind, id, context.view);
  if (version !== existing.meta?.version) throw new CreelError("out_of_sequence");
  const { name, templating, labels } = existing.spec;
  const driver = spec.templating?.name ?? "";
  const isOtherDriver = spec.driver !== undefined && spec.driver.name !== existing.spec.driver?.name;
  if (spec.name !== name || isOtherDriver || (driver !== "" && driver !== templating?.name)) {
    throw invalid(
      `only the labels and the value of a ${kind.name} can be changed: for another name or driver, create another ${kind.name}`,
    );
  }
  const isSameValue = data.length === 0 || dataOf(existing)?.equals(data);
  const stack = stackOf(existing);
  const isOfStack = (service: Service) => stack !== undefined && stackOf(service) === stack;
  const labelled: Secret = { ...existing, spec: { ...existing.spec, labels: spec.labels } };
  const actions = isDeepStrictEqual(labels, spec.labels) ? [] : [kind.put(labelled, version)];
  if (isSameValue) return { actions, id, warnings: [] };
  const { add, rotation } = nextRevision(kind, existing, data, context);
  if (servicesUsing(context.view, kind, id).some(isOfStack)) {
    const staged: Secret = {
      ...labelled,
      revisions: [...existing.revisions, add],
      revision: add.number,
      rotation: { ...rotation, state: "staged" },
    };
    return { actions: [kind.put(staged, version)], id, warnings: [] };
  }
  // no version precondition if an earlier action in the same entry changes the object
  const meta = actions.length > 0 ? undefined : existing.meta;
  actions.push(setRevision({ ...existing, meta }, add.number, rotation, add));
  return { actions: [...actions, ...keepCompletedTasks(context.view, kind, id)], id, warnings: [] };
}

/** Removes a secret or config; the store refuses it while a service uses it. */
export function removeSecretOrConfig(
  kind: SecretOrConfigKind,
  id: string,
  { view, checks }: RequestContext,
): Proposal {
  findSecretOrConfig(kind, id, view);
  for (const each of checks) each.checkSecretRemoval?.(id, view);
  return { actions: [kind.remove(id)], id, warnings: [] };
}

/** Sets a new value and updates all services that use it. */
export function rotateSecretOrConfig(
  kind: SecretOrConfigKind,
  { id, data }: { id: string; data: Buffer },
  context: RequestContext,
): Proposal {
  const existing = findSecretOrConfig(kind, id, context.view);
  const { add, rotation } = nextRevision(kind, existing, data, context);
  const actions = [
    setRevision(existing, add.number, rotation, add),
    ...keepCompletedTasks(context.view, kind, id),
  ];
  return { actions, id, warnings: [] };
}

/** Checks a new value, and returns its revision with the rotation to it. */
export function nextRevision(
  kind: SecretOrConfigKind,
  existing: Secret,
  data: Buffer,
  { view, clock, checks }: RequestContext,
): { add: Revision; rotation: Rotation } {
  checkValue(kind, existing.spec, data, existing);
  for (const each of checks) each.checkSecretValue?.(existing.id, data, view);
  if (existing.rotation?.state === "rotating" || existing.rotation?.state === "staged") {
    throw new CreelError("rotation_under_way", { kind: kind.name, name: existing.spec.name });
  }
  // Revision numbers are never reused, as nodes identify values by them.
  const numbers = existing.revisions.map(({ number }) => number);
  const number = maxOf(numbers, existing.rotation?.to ?? 0) + 1;
  const now = clock.now();
  const used = servicesUsing(view, kind, existing.id).length > 0;
  const rotation: Rotation = {
    from: existing.revision,
    to: number,
    state: used ? "rotating" : "completed",
    startedAt: now,
    completedAt: used ? 0 : now,
    message: "",
  };
  return { add: { number, data, createdAt: now }, rotation };
}

function findSecretOrConfig(kind: SecretOrConfigKind, id: string, view: StoreView) {
  const existing = kind.get(view, id);
  if (!existing) throw new CreelError(`no_such_${kind.name}`, { id });
  return existing;
}

function checkValue(
  { name: kind, maxBytes }: SecretOrConfigKind,
  { name, templating, driver }: SecretSpec,
  data: Buffer,
  existing?: Secret,
): void {
  if (driver)
    throw invalid(
      `${kind} ${name} gets its value from the plugin ${driver.name}, so you cannot set one: to fetch a new value, run creel service update --force`,
    );
  if (data.length === 0 || data.length >= maxBytes) {
    throw invalid(`${kind} data must be larger than 0 and less than ${maxBytes} bytes`);
  }
  if (!templating?.name || existing?.revisions.some((each) => each.data.equals(data))) return;
  checkTemplate(kind, data.toString(), `${kind} ${name}`);
}
