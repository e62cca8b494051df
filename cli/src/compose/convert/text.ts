import type { TemplateContext } from "@creel/shared/task-template";
import { checkTaskTemplate, expandTemplate, usesNodeLabels } from "@creel/shared/task-template";

const SAMPLE_CONTEXT = {
  task: { id: "t", serviceId: "s", serviceName: "s", serviceLabels: {}, slot: 1 },
  nodeId: "n",
  node: { hostname: "n" },
} as TemplateContext;

/** Escapes `{{` in a value unless it is a valid task template, so that nodes treat it as literal text. */
export function escapeUnlessTemplate(value: string): string {
  try {
    // the sample has no labels, so a function such as `slice` could fail on them
    if (usesNodeLabels(value)) checkTaskTemplate(value, "env");
    else expandTemplate(value, SAMPLE_CONTEXT, "");
    return value;
  } catch {
    // Not a valid task template.
    return value.replaceAll("{{", '{{"{{"}}');
  }
}
