import type { ContainerSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TemplateContext } from "@creel/shared/task-template";
import { JobThread } from "@creel/shared/thread";
import { secretAndConfigKeys, type Values } from "./secret-files.ts";
import type { TemplateJobs } from "./template-thread.ts";
import { type Expanded, expandTemplates } from "./templates.ts";

const MAX_CPU_MS = 1_000;
const thread = new JobThread<TemplateJobs>("template-thread", import.meta.url, MAX_CPU_MS);

/** Expands a task's templates, in a worker thread unless they are trivial. */
export async function expandTask(context: TemplateContext, values: Values): Promise<Expanded> {
  const { container } = context.task.spec;
  if (!hasCostlyTemplates(container, values)) return expandTemplates(context, values);
  const own = secretAndConfigKeys(container).flatMap((key) => values.get(key) ?? []);
  return await thread.run("a template of the task", "expand", context, own);
}

/** A cheap template such as `{{.Node.Hostname}}`. Labels are excluded because their size is unbounded. */
const PLAIN_FIELD = /\{\{ ?\.(?!\w+\.Labels)\w+(\.\w+)+ ?\}\}/g;
const MAX_PLAIN_LENGTH = 2_000;

/** Whether a task has templates that can take long to expand. */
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
