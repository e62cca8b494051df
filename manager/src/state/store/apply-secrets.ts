import type { PutConfig, PutSecret, SetRevision } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  type Rotation,
  type Secret,
  type Service,
  type ServiceSpec,
  UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { isNameTaken } from "./cow-table.ts";
import type { Tables } from "./tables.ts";
import { deny, type Outcome, type Transaction, versionMatches } from "./transaction.ts";

/** Secrets and configs have the same structure and rules. */
type Kind = "secret" | "config";

export const putSecret = (tx: Transaction, { secret, ifVersion }: PutSecret): Outcome =>
  put(tx, "secret", secret, ifVersion);
export const putConfig = (tx: Transaction, { config, ifVersion }: PutConfig): Outcome =>
  put(tx, "config", config, ifVersion);
export const removeSecret = (tx: Transaction, id: string): Outcome => remove(tx, "secret", id);
export const removeConfig = (tx: Transaction, id: string): Outcome => remove(tx, "config", id);

function put(tx: Transaction, kind: Kind, object: Secret | undefined, ifVersion: number): Outcome {
  const table = tx.tables[`${kind}s`];
  const name = object?.spec?.name;
  if (!object?.id || !name) return deny("invalid_parameter", { message: `a ${kind} needs an id and a name` });
  if (!versionMatches(table.get(object.id), ifVersion)) return deny("out_of_sequence");
  if (isNameTaken(table, name, object.id)) return deny(`${kind}_name_taken`, { name });
  tx[`${kind}s`].put(object);
}

function remove(tx: Transaction, kind: Kind, id: string): Outcome {
  const existing = tx.tables[`${kind}s`].get(id);
  if (!existing) return deny(`no_such_${kind}`, { id });
  const users = formatUsers(kind, tx.tables, id);
  if (users !== "") return deny(`${kind}_in_use`, { name: existing.spec?.name ?? id, services: users });
  tx[`${kind}s`].remove(id);
}

/** Changes the current revision, and updates the services that are pinned to another one. */
export function setRevision(tx: Transaction, action: SetRevision): Outcome {
  const { id, revision, add, forget, rotation } = action;
  const kind: Kind = tx.tables.secrets.get(id) ? "secret" : "config";
  const existing = tx.tables.secrets.get(id) ?? tx.tables.configs.get(id);
  if (!existing) return deny("no_such_secret", { id });
  if (!versionMatches(existing, action.ifVersion)) return deny("out_of_sequence");
  const revisions = existing.revisions.filter(
    ({ number }) => !forget.includes(number) && number !== add?.number,
  );
  if (add) revisions.push(add);
  if (!revisions.some(({ number }) => number === revision)) {
    return deny("invalid_parameter", { message: `${kind} ${id} has no revision ${revision}` });
  }
  const object = { ...existing, revisions, revision, rotation };
  tx[`${kind}s`].put(object);
  for (const service of tx.tables.services) repin(tx, service, object, kind);
}

function repin(
  tx: Transaction,
  service: Service,
  { id, spec, revision, rotation }: Secret,
  kind: Kind,
): void {
  const container = service.spec?.task?.container;
  if (!container) return;
  const list = kind === "secret" ? "secrets" : "configs";
  if (!container[list].some((ref) => ref.id === id && ref.revision !== revision)) return;
  const refs = container[list].map((ref) => (ref.id === id ? { ...ref, revision } : ref));
  const task = { ...service.spec.task, container: { ...container, [list]: refs } };
  const undone = rotation?.state === "undone";
  tx.services.put({
    ...service,
    spec: { ...service.spec, task },
    specVersion: tx.index,
    previousSpec: undone ? undefined : service.spec,
    // a rollback must not undo the rotation
    rollbackTarget: undefined,
    updateStatus: undone ? rollbackStatus(tx, `${kind} ${spec?.name}`, rotation) : undefined,
  });
}

function rollbackStatus(tx: Transaction, what: string, { message }: Rotation): UpdateStatus {
  return UpdateStatus.fromPartial({
    state: "rollback_started",
    startedAt: tx.time,
    message: `rotation of ${what} undone: ${message}`,
  });
}

/** Refuses a spec that refers to a secret or config that does not exist. */
export function findMissingReference(tables: Tables, spec: ServiceSpec): Outcome {
  const secret = spec.task?.container?.secrets.find(({ id }) => !tables.secrets.get(id));
  if (secret) return deny("secret_not_found", { name: secret.name });
  const config = spec.task?.container?.configs.find(({ id }) => !tables.configs.get(id));
  return config && deny("config_not_found", { name: config.name });
}

/** Services that use the secret or config, formatted for the error text; empty if there are none. */
function formatUsers(kind: Kind, tables: Tables, id: string): string {
  const usesIt = (spec: ServiceSpec | undefined) =>
    spec?.task?.container?.[`${kind}s`].some((ref) => ref.id === id);
  const names: string[] = [];
  for (const { spec, previousSpec, updateStatus } of tables.services) {
    const mayRollBack = updateStatus?.state === "updating";
    if (usesIt(spec) || (mayRollBack && usesIt(previousSpec))) names.push(spec.name);
  }
  return names.length === 0 ? "" : `service${names.length > 1 ? "s" : ""}: ${names.join(", ")}`;
}
