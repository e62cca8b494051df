import { posix } from "node:path";
import { CreelError, messageOf } from "@creel/shared";
import type { DataKey } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type {
  ConfigReference,
  ContainerSpec,
  FileTarget,
  SecretReference,
  Task,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DriverSecretRequest } from "@creel/shared/gen/cluster/v1/secret_drivers.ts";
import type { File } from "@creel/shared/gen/engine/v1/container.ts";
import { sentParts } from "@creel/shared/stack";
import { expandTemplate, type TemplateContext } from "@creel/shared/task-template";
import { TemplateError } from "@creel/shared/template";
import type { TaskWithFiles } from "../dependencies.ts";
import type { SecretsAndConfigs } from "./secrets-and-configs.ts";

const SECRETS_DIR = "/run/secrets";

/** The secrets and configs that a task uses, as files or otherwise. */
export function secretAndConfigKeys({ secrets, configs }: ContainerSpec): DataKey[] {
  return [...secrets, ...configs].map(({ id, revision }) => ({ id, revision }));
}

/** All values that a task needs from the managers: also the files that were sent with its stack. */
export function valueKeys(container: ContainerSpec): DataKey[] {
  return [...secretAndConfigKeys(container), ...sentParts(container).map((id) => ({ id, revision: 0 }))];
}

/** A task with its sent files, whose values the node must have; undefined if it has none. */
export function withSentFiles(
  task: Task,
  spec: TaskWithFiles["spec"],
  values: SecretsAndConfigs,
): TaskWithFiles | undefined {
  const files = task.spec?.container?.sent?.files ?? [];
  const dataOf: TaskWithFiles["dataOf"] = ({ parts }) =>
    Buffer.concat(parts.map((id) => values.get({ id, revision: 0 })!.data));
  return files.length > 0 ? { id: task.id, spec, files, dataOf } : undefined;
}

/** Where the values of a task's secrets and configs are. */
export type Values = Pick<SecretsAndConfigs, "get">;

/** Adds to the node's values those that plugins have for this very task. */
export async function withDriverSecrets(
  task: Task,
  values: Values,
  fetch: ((request: DriverSecretRequest) => Promise<Buffer>) | undefined,
): Promise<Values> {
  const fetched = new Map<string, Buffer>();
  for (const { id, name, fromDriver } of task.spec.container.secrets) {
    if (!fromDriver || fetched.has(id)) continue;
    if (!fetch) throw new CreelError("no_such_secret", { id: name });
    const value = await fetch({ taskId: task.id, secretId: id }).catch((error: unknown) => {
      throw CreelError.withText(
        "no_such_secret",
        `cannot get the secret ${name}: ${messageOf(error)}`,
        error,
      );
    });
    fetched.set(id, value);
  }
  return {
    get(key) {
      const value = values.get(key);
      return value && { ...value, data: fetched.get(key.id) ?? value.data };
    },
  };
}

/** Such as `{{.Node.Hostname}}`. Labels can be of any size. */
const PLAIN_FIELD = /\{\{ ?\.(?!Service\.Labels)\w+(\.\w+)+ ?\}\}/g;
const MAX_PLAIN_LENGTH = 2_000;

/** Whether a task has templates that can take long to expand. Only those get a time limit, which a busy node may miss. */
export function hasCostlyTemplates(
  { env, mounts, secrets, configs }: ContainerSpec,
  values: Values,
): boolean {
  const texts = [...env, ...mounts.map(({ target }) => target)];
  const templates = texts.filter((text) => text.includes("{{")).join("\n");
  return (
    templates.length > MAX_PLAIN_LENGTH ||
    templates.replaceAll(PLAIN_FIELD, "").includes("{{") ||
    [...secrets, ...configs].some((ref) => values.get(ref)?.template)
  );
}

/** A task's secrets and configs as files of its container, with expanded templates. The node must have all values. */
export function secretAndConfigFiles(context: TemplateContext, values: Values): File[] {
  const { secrets, configs } = context.task.spec.container;
  const functions = templateFunctions(context, values);
  const file = (type: "secret" | "config", ref: SecretReference, target: FileTarget, base: string): File => {
    const value = values.get(ref);
    if (!value) throw new CreelError(`no_such_${type}`, { id: ref.name });
    const data = value.template
      ? Buffer.from(
          expandTemplate(value.data.toString(), context, `${type} ${ref.name}`, {
            functions,
            hidden: type === "secret",
          }),
        )
      : value.data;
    return {
      target: posix.resolve(base, target.name),
      data,
      uid: Number(target.uid || 0),
      gid: Number(target.gid || 0),
      mode: target.mode,
    };
  };
  return [
    ...secrets.flatMap((ref) => (ref.file ? file("secret", ref, ref.file, SECRETS_DIR) : [])),
    ...configs.flatMap((ref) => (ref.file ? file("config", ref, ref.file, "/") : [])),
  ];
}

/** Functions for templates of secrets and configs, as in Docker: the task's environment, secrets and configs. */
function templateFunctions(context: TemplateContext, values: Values) {
  const { env, secrets, configs } = context.task.spec.container;
  const valueFrom = (type: string, refs: (SecretReference | ConfigReference)[]) => (target: unknown) => {
    const ref = refs.find(({ file }) => file?.name === target) ?? refs.find(({ name }) => name === target);
    const value = ref && values.get(ref);
    // the error must not contain `target`, which may be a secret
    if (!value) throw new TemplateError(`the task has no such ${type}`);
    return value.data.toString();
  };
  return {
    env: (name: unknown) => {
      const entry = env.find((variable) => variable.startsWith(`${name}=`));
      return entry === undefined ? "" : expandTemplate(entry.slice(`${name}=`.length), context, "env");
    },
    secret: valueFrom("secret", secrets),
    config: valueFrom("config", configs),
  };
}
