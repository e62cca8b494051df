import type { TemplateContext } from "@creel/shared/task-template";
import { expandTemplate } from "@creel/shared/task-template";

const SAMPLE = {
  task: { id: "t", serviceId: "s", serviceName: "s", serviceLabels: {}, slot: 1 },
  nodeId: "n",
  node: { hostname: "n" },
} as TemplateContext;

/** A value in which nodes replace placeholders. Unless its `{{…}}` are such placeholders, it stays the text that it is. */
export function keepAsText(value: string): string {
  try {
    expandTemplate(value, SAMPLE, "");
    return value;
  } catch {
    // these are no placeholders of ours
    return value.replaceAll("{{", '{{"{{"}}');
  }
}
