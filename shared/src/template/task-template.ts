import { invalid } from "../errors/error.ts";
import type { NodeDescription, Task } from "../gen/creel/cluster/v1/objects.ts";
import { TemplateError, type TemplateOptions, template, templateUses } from "./mod.ts";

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

/** Enough to tell which fields exist. `Task.create` would load gRPC into the client. */
const BLANK_CONTEXT = { task: { serviceLabels: {} }, nodeId: "", node: {} } as TemplateContext;

/** Where a template is. */
export type TemplatePlace = "env" | "hostname" | "mount" | "secret" | "config";

/** The functions that only secrets and configs have. */
const FILE_FUNCTIONS = ["env", "secret", "config"];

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
  {
    hidden = false,
    isMount = false,
    ...options
  }: TemplateOptions & { hidden?: boolean; isMount?: boolean } = {},
): string {
  if (!text.includes("{{")) return text;
  try {
    return template(text, { maxSteps: MAX_STEPS, maxWork: MAX_WORK, ...options })(
      templateData(context, isMount),
    );
  } catch (error) {
    const reason = !hidden && error instanceof TemplateError ? error.message : "the template is invalid";
    throw invalid(`expanding ${field} failed: ${reason}`);
  }
}

/** Expands a mount's source, with a work limit that is safe for the main thread. */
export function expandName(text: string, context: TemplateContext, field: string): string {
  return expandTemplate(text, context, field, { maxWork: MAX_NAME_WORK, isMount: true });
}

/** Expands a host name, with the same limit. */
export function expandHostname(text: string, context: TemplateContext): string {
  return expandTemplate(text, context, "hostname", { maxWork: MAX_NAME_WORK });
}

/** Throws {@link TemplateError} for a syntax error, and for a field or function that templates in this place do not have. */
export function checkTaskTemplate(text: string, place: TemplatePlace): void {
  const { fields, functions } = templateUses(text);
  const isFile = place === "secret" || place === "config";
  const unknown = functions.find((name) => !(isFile && FILE_FUNCTIONS.includes(name)));
  if (unknown) throw new TemplateError(`function "${unknown}" not defined`, "a function is not defined");
  if (place === "mount" && fields.some(isNodeLabel))
    throw new TemplateError("a mount cannot use node labels, since a changed label would select other data");
  const data = templateData(BLANK_CONTEXT, false);
  for (const path of fields) checkField(data, path);
}

function checkField(data: unknown, path: readonly string[]): void {
  let value = data;
  for (const [i, name] of path.entries()) {
    const known = typeof value === "object" ? Object.keys(value ?? {}) : [];
    if (!(value instanceof Map) && !known.includes(name)) {
      const advice = known.length > 0 ? `: use ${known.join(", ")}` : "";
      throw new TemplateError(
        `unknown field .${path.slice(0, i + 1).join(".")}${advice}`,
        "a field is unknown",
      );
    }
    value = value instanceof Map ? "" : (value as Record<string, unknown>)[name];
  }
}

const isNodeLabel = ([object, field]: readonly string[]): boolean => object === "Node" && field === "Labels";

/** Whether the text is a valid template that may read `.Node.Labels`, also through a variable that holds the node. */
export function usesNodeLabels(text: string): boolean {
  try {
    const mayRead = (path: readonly string[]): boolean => isNodeLabel(path) || path.join() === "Node";
    return text.includes("Labels") && templateUses(text).fields.some(mayRead);
  } catch (error) {
    if (error instanceof TemplateError) return false;
    throw error;
  }
}

/** Mounts get no node labels: managers and nodes must agree on a task's data, whenever they expand its name. */
function templateData({ task, nodeId, node }: TemplateContext, isMount: boolean) {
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
      ...(!isMount && { Labels: new Map(Object.entries(task.nodeLabels ?? {})) }),
    },
    Task: { ID: task.id, Name: taskName(task), Slot: String(task.slot || nodeId) },
  };
}
