import { posix } from "node:path";
import { CreelError, invalid } from "@creel/shared";
import type {
  ConfigReference,
  FileTarget,
  SecretReference,
  ServiceSpec,
  TaskSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { isSameTask } from "@creel/shared/spec-differences";
import {
  CONFIGS,
  dataOf,
  SECRETS,
  SECRETS_AND_CONFIGS,
  type SecretOrConfigKind,
} from "../state/secrets-and-configs.ts";
import type { StoreView } from "../state/store/mod.ts";

const MAX_MODE = 0o7777;
/** Limit for the values of one service: nodes keep a task's values in memory, temporarily up to three copies. */
const MAX_BYTES = 32 << 20;

/**
 * Pins the task's references to secrets and configs to a revision: the requested one if it still exists, otherwise the
 * current one.
 */
export function pinReferences(task: TaskSpec, view: StoreView): TaskSpec {
  const container = task.container;
  const secrets = container.secrets.map((ref) => pin(SECRETS, ref, view));
  const configs = container.configs.map((ref) => pin(CONFIGS, ref, view));
  const bytes = sizeOf(SECRETS, secrets, view) + sizeOf(CONFIGS, configs, view);
  if (bytes > MAX_BYTES) {
    throw invalid(
      `the secrets and configs of a service may have ${MAX_BYTES} bytes in total; these have ${bytes}`,
    );
  }
  return { ...task, container: { ...container, secrets, configs } };
}

/** Whether the spec is pinned to revisions, as a previous spec is. Specs from clients are not. */
export function hasPinnedRevisions({ task }: ServiceSpec): boolean {
  return SECRETS_AND_CONFIGS.some((kind) => kind.refs(task).some(({ revision }) => revision !== 0));
}

/**
 * Keeps the service's pinned revisions if the request leaves its tasks unchanged: after a rollback they differ from the current
 * revisions. A staged value is the exception, and is applied even by such a request.
 */
export function withRevisionsOf(existing: ServiceSpec, spec: ServiceSpec, view: StoreView): ServiceSpec {
  const isStaged = (kind: SecretOrConfigKind) =>
    kind.refs(existing.task).some(({ id }) => kind.get(view, id)?.rotation?.state === "staged");
  const isUnchanged = isSameTask(spec.task, existing.task, ["revisions"]);
  return isUnchanged && !SECRETS_AND_CONFIGS.some(isStaged) ? { ...spec, task: existing.task } : spec;
}

function sizeOf(kind: SecretOrConfigKind, refs: SecretReference[], view: StoreView): number {
  return refs.reduce((bytes, { id, revision }) => bytes + dataOf(kind.get(view, id), revision)!.length, 0);
}

function pin<R extends SecretReference>(kind: SecretOrConfigKind, ref: R, view: StoreView): R {
  const object = kind.get(view, ref.id);
  if (!object || object.spec?.name !== ref.name) {
    throw new CreelError(`${kind.name}_not_found`, { name: ref.name });
  }
  const exists = object.revisions.some(({ number }) => number === ref.revision);
  return {
    ...ref,
    revision: exists ? ref.revision : object.revision,
    ...(object.spec.driver && { fromDriver: true }),
  };
}

/** Rejects incomplete references, and invalid or conflicting target files. */
export function checkReferences(secrets: SecretReference[], configs: ConfigReference[]): void {
  const targets = new Map<string, string>();
  for (const ref of secrets) {
    if (ref.id === "" || ref.name === "") throw invalid("malformed secret reference");
    if (!ref.file?.name) throw invalid("malformed file secret reference, no target provided");
    checkFile("secret", ref.name, ref.file, "/run/secrets", targets);
  }
  for (const ref of configs) {
    if (ref.id === "" || ref.name === "") throw invalid("malformed config reference");
    if (!ref.file) continue;
    if (ref.file.name === "") throw invalid("malformed file config reference, no target provided");
    checkFile("config", ref.name, ref.file, "/", targets);
  }
}

function checkFile(
  kind: string,
  name: string,
  file: FileTarget,
  base: string,
  targets: Map<string, string>,
): void {
  const invalidTarget = (why: string) => invalid(`${kind} ${name}: target ${file.name} ${why}`);
  if (file.name.split("/").includes(".."))
    throw invalidTarget("may not contain ..: use an absolute path instead");
  if (file.name.includes("\0")) throw invalidTarget("may not contain a NUL character");
  const path = posix.resolve(base, file.name);
  if (path === "/" || file.name.endsWith("/")) throw invalidTarget("is not the path of a file");
  const other = targets.get(path);
  if (other !== undefined) {
    throw invalid(`${kind} references '${other}' and '${name}' have a conflicting target: '${file.name}'`);
  }
  targets.set(path, name);
  for (const [what, id] of Object.entries({ uid: file.uid, gid: file.gid })) {
    if (id !== "" && !/^\d{1,10}$/.test(id))
      throw invalidTarget(`has an invalid ${what}: ${id} is not a number`);
  }
  if (!(file.mode >= 0 && file.mode <= MAX_MODE)) throw invalidTarget(`has an invalid mode: ${file.mode}`);
}
