// The names and labels that Docker Compose would give the containers of a stack.
import type { Task } from "../gen/creel/cluster/v1/objects.ts";
import { factsIn } from "../policy/facts.ts";
import { STACK_LABEL } from "./stack.ts";

type Replica = Pick<Task, "serviceName" | "serviceLabels" | "slot">;

/** The container label with the name that the container would have under Compose. */
export const COMPOSE_NAME_LABEL = "creel.compose-name";

/** Undefined unless the task is a replica of a compose service. */
function partsOf({
  serviceName,
  serviceLabels,
  slot,
}: Replica): [project: string, service: string, number: string] | undefined {
  const project = serviceLabels[STACK_LABEL];
  if (project === undefined || !serviceName.startsWith(`${project}_`)) return undefined;
  if (factsIn(serviceLabels).runOf !== undefined) return undefined;
  return [project, serviceName.slice(project.length + 1), String(slot || 1)];
}

/** Such as `shop-web-1`. All tasks of a global service have the number 1. */
export function replicaName(replica: Replica): string | undefined {
  return partsOf(replica)?.join("-");
}

/**
 * The labels by which tools group containers. `config-hash` and `oneoff` are omitted, because Compose would treat such
 * containers as its own and remove them.
 */
export function groupingLabels(replica: Replica): Record<string, string> {
  const parts = partsOf(replica);
  if (!parts) return {};
  const [project, service, number] = parts;
  return {
    "com.docker.compose.project": project,
    "com.docker.compose.service": service,
    "com.docker.compose.container-number": number,
    [COMPOSE_NAME_LABEL]: factsIn(replica.serviceLabels).containerName ?? parts.join("-"),
  };
}
