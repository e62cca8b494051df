import { invalid } from "../errors/error.ts";
import type { NodeDescription, Task } from "../gen/creel/cluster/v1/objects.ts";
import { TemplateError, type TemplateOptions, template } from "../template/mod.ts";

/** The label of a task's container that holds the task's id. */
export const TASK_LABEL = "com.docker.swarm.task.id";
/** The label with the id of a container's service. */
export const SERVICE_LABEL = "com.docker.swarm.service.id";

const MAX_STEPS = 100_000;
/** About 64 million characters in all, which keeps a template from building huge values. */
const MAX_WORK = 4_000_000;
/** The managers expand names for each task, so these may take no more than a fraction of a millisecond. */
const MAX_NAME_WORK = 1_000;

/** The data of templates: a task and the node that runs it. */
export interface TemplateContext {
  task: Task;
  nodeId: string;
  node: NodeDescription;
}

/** A task's name for users: `service.slot.id`, or `service.node.id` for a global service. */
export function taskName(task: Task): string {
  return `${task.serviceName}.${task.slot || task.nodeId}.${task.id}`;
}

/**
 * Expands Docker's templates (`{{.Service.Name}}`, `{{index .Service.Labels "key"}}`, …). Errors name `field`, and the cause
 * unless the template is secret (`hidden`): the cause may quote the template. It can take long: run it in a worker thread (thread.ts).
 */
export function expandTemplate(
  text: string,
  context: TemplateContext,
  field: string,
  { hidden = false, ...options }: TemplateOptions & { hidden?: boolean } = {},
): string {
  if (!text.includes("{{")) return text;
  try {
    return template(text, { maxSteps: MAX_STEPS, maxWork: MAX_WORK, ...options })(templateData(context));
  } catch (error) {
    const reason = !hidden && error instanceof TemplateError ? error.message : "the template is invalid";
    throw invalid(`expanding ${field} failed: ${reason}`);
  }
}

/** Expands a host name or mount source, with a work limit that is safe for the main thread. */
export function expandName(text: string, context: TemplateContext, field: string): string {
  return expandTemplate(text, context, field, { maxWork: MAX_NAME_WORK });
}

function templateData({ task, nodeId, node }: TemplateContext) {
  return {
    Service: {
      ID: task.serviceId,
      Name: task.serviceName,
      Labels: new Map(Object.entries(task.serviceLabels)),
    },
    Node: {
      ID: nodeId,
      Hostname: node.hostname,
      Platform: { OS: node.platform?.os ?? "", Architecture: node.platform?.architecture ?? "" },
    },
    Task: { ID: task.id, Name: taskName(task), Slot: String(task.slot || nodeId) },
  };
}
