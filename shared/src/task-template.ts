import { CreelError, isCreelError } from "./errors/mod.ts";
import type { NodeDescription, Task } from "./gen/creel/cluster/v1/objects.ts";
import { limitWork } from "./limit-work.ts";
import { TemplateError, type TemplateOptions, template } from "./template/mod.ts";

/** The label of a task's container that holds the task's id. */
export const TASK_LABEL = "com.docker.swarm.task.id";

const MAX_STEPS = 100_000;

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
 * unless the template is secret (`hidden`): the cause may quote the template.
 */
export function expandTemplate(
  text: string,
  context: TemplateContext,
  field: string,
  { functions = {}, hidden = false }: { functions?: TemplateOptions["functions"]; hidden?: boolean } = {},
): string {
  if (!text.includes("{{")) return text;
  try {
    return limitWork("the template", () =>
      template(text, { functions, maxSteps: MAX_STEPS })(templateData(context)),
    );
  } catch (error) {
    const isShown = isCreelError(error, "too_complex") || (!hidden && error instanceof TemplateError);
    const reason = isShown ? (error as Error).message : "the template is invalid";
    throw new CreelError("invalid_parameter", { message: `expanding ${field} failed: ${reason}` });
  }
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
