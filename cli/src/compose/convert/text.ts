import type { TemplateContext } from "@creel/shared/task-template";
import { expandTemplate } from "@creel/shared/task-template";

const SAMPLE_CONTEXT = {
  task: { id: "t", serviceId: "s", serviceName: "s", serviceLabels: {}, slot: 1 },
  nodeId: "n",
  node: { hostname: "n" },
} as TemplateContext;

/** Escapes `{{` in a value unless it is a valid task template, so that nodes treat it as literal text. */
export function escapeUnlessTemplate(value: string): string {
  try {
    expandTemplate(value, SAMPLE_CONTEXT, "");
    return value;
  } catch {
    // Not a valid task template.
    return value.replaceAll("{{", '{{"{{"}}');
  }
}
