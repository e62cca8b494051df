import { CreelError, messageOf } from "@creel/shared";
import type { DataKey } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { ContainerSpec, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DriverSecretRequest } from "@creel/shared/gen/cluster/v1/secret_drivers.ts";
import { sentParts } from "@creel/shared/stack";
import type { TaskWithFiles } from "../dependencies.ts";
import type { SecretsAndConfigs } from "./secrets-and-configs.ts";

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

/** Looks up the values of a task's secrets and configs. */
export type Values = Pick<SecretsAndConfigs, "get">;

/** Overlays the node's values with the task-specific secrets from driver plugins. */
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
