import type { PutConfig, PutSecret, SetRevision } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  type Rotation,
  type Secret,
  type Service,
  type ServiceSpec,
  UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { type CowTable, isNameTaken } from "./cow-table.ts";
import { freeze } from "./freeze.ts";
import type { Tables } from "./tables.ts";
import { deny, metaOf, type Outcome, type Transaction, versionMatches } from "./transaction.ts";

/** Secrets and configs have the same structure and rules. */
type Kind = "secret" | "config";

/** Stores the secret as proposed, except `meta`. */
export function putSecret(tx: Transaction, { secret, ifVersion }: PutSecret): Outcome {
  const existing = secret && tx.tables.secrets.get(secret.id);
  const refused = checkSecretOrConfig("secret", tx.tables.secrets, secret, ifVersion);
  if (refused) return refused;
  tx.putSecret(freeze({ ...secret, meta: metaOf(tx, existing) }));
}

export function removeSecret(tx: Transaction, id: string): Outcome {
  const existing = tx.tables.secrets.get(id);
  if (!existing) return deny("no_such_secret", { id });
  const users = formatUsers("secret", tx.tables, id);
  if (users !== "") return deny("secret_in_use", { name: existing.spec?.name ?? id, services: users });
  tx.removeSecret(id);
}

export function putConfig(tx: Transaction, { config, ifVersion }: PutConfig): Outcome {
  const existing = config && tx.tables.configs.get(config.id);
  const refused = checkSecretOrConfig("config", tx.tables.configs, config, ifVersion);
  if (refused) return refused;
  tx.putConfig(freeze({ ...config, meta: metaOf(tx, existing) }));
}

export function removeConfig(tx: Transaction, id: string): Outcome {
  const existing = tx.tables.configs.get(id);
  if (!existing) return deny("no_such_config", { id });
  const users = formatUsers("config", tx.tables, id);
  if (users !== "") return deny("config_in_use", { name: existing.spec?.name ?? id, services: users });
  tx.removeConfig(id);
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
  const object = freeze({ ...existing, meta: metaOf(tx, existing), revisions, revision, rotation });
  if (kind === "secret") tx.putSecret(object);
  else tx.putConfig(object);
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
  tx.putService(
    freeze({
      ...service,
      meta: metaOf(tx, service),
      spec: { ...service.spec, task },
      specVersion: tx.index,
      previousSpec: undone ? undefined : service.spec,
      updateStatus: undone ? rollbackStatus(tx, `${kind} ${spec?.name}`, rotation) : undefined,
    }),
  );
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

function checkSecretOrConfig(
  kind: Kind,
  table: CowTable<Secret>,
  object: Secret | undefined,
  ifVersion: number,
): Outcome {
  const name = object?.spec?.name;
  if (!object?.id || !name) return deny("invalid_parameter", { message: `a ${kind} needs an id and a name` });
  if (!versionMatches(table.get(object.id), ifVersion)) return deny("out_of_sequence");
  if (isNameTaken(table, name, object.id)) {
    return deny(`${kind}_name_taken`, { name });
  }
}

/** Services that use the secret or config, formatted for the error text; empty if there are none. */
function formatUsers(kind: Kind, tables: Tables, id: string): string {
  const names: string[] = [];
  for (const service of tables.services) {
    // A failing update rolls back to the previous spec.
    const specs = [
      service.spec,
      service.updateStatus?.state === "updating" ? service.previousSpec : undefined,
    ];
    if (specs.some((spec) => references(kind, spec, id))) names.push(service.spec.name);
  }
  return names.length === 0 ? "" : `service${names.length > 1 ? "s" : ""}: ${names.join(", ")}`;
}

function references(kind: Kind, spec: ServiceSpec | undefined, id: string): boolean {
  const container = spec?.task?.container;
  return (kind === "secret" ? container?.secrets : container?.configs)?.some((ref) => ref.id === id) ?? false;
}
