import { posix } from "node:path";
import { CreelError } from "@creel/shared/errors";
import type { ConfigReference, FileTarget, SecretReference } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { File } from "@creel/shared/gen/engine/v1/container.ts";
import { expandTemplate, type TemplateContext } from "@creel/shared/task-template";
import { TemplateError } from "@creel/shared/template";
import type { Values } from "./secret-files.ts";

const SECRETS_DIR = "/run/secrets";

/** The parts of a task whose templates can take long to expand. */
export interface Expanded {
  env: string[];
  mountTargets: string[];
  files: File[];
}

/** Expands a task's templates on the current thread. Without `values`, secrets and configs are omitted. */
export function expandTemplates(context: TemplateContext, values?: Values): Expanded {
  const { env, mounts } = context.task.spec.container;
  return {
    files: values ? secretAndConfigFiles(context, values) : [],
    env: env.map((text) => expandTemplate(text, context, "env")),
    mountTargets: mounts.map(({ target }) => expandTemplate(target, context, "mount", { isMount: true })),
  };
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
