// The names and labels that Docker Compose would give the containers of a stack.
import { STACK_LABEL } from "../docker/stack.ts";
import type { Task } from "../gen/creel/cluster/v1/objects.ts";
import { factsIn } from "../policy/facts.ts";
import { sha256Hex } from "../util/sha256.ts";

type Replica = Pick<Task, "serviceName" | "serviceLabels" | "slot"> & {
  spec?: { networks: { aliases: string[] }[] };
};

/** The container label with the name that the container would have under Compose. */
export const COMPOSE_NAME_LABEL = "creel.compose-name";

const MAX_NAME = 63;

/** The name in the cluster of a service or network. It has to be a DNS label, which a key of a compose file need not be. */
export function clusterName(stack: string, key: string): string {
  const name = `${stack}_${key}`;
  if (name.length <= MAX_NAME && /^[\w-]*[a-zA-Z0-9]$/.test(name)) return name;
  const suffix = `-${sha256Hex(name).slice(0, 6)}`;
  return name.replaceAll(".", "-").slice(0, MAX_NAME - suffix.length) + suffix;
}

/** The inverse of `clusterName`. A key that had to be changed is among the service's network aliases. */
export function composeKey(stack: string, name: string, aliases: string[]): string {
  const key = aliases.find((alias) => clusterName(stack, alias) === name);
  return key ?? (name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name);
}

/** Undefined unless the task is a replica of a compose service. */
function partsOf({
  serviceName,
  serviceLabels,
  slot,
  spec,
}: Replica): [project: string, service: string, number: string] | undefined {
  const project = serviceLabels[STACK_LABEL];
  if (project === undefined || !serviceName.startsWith(`${project}_`)) return undefined;
  if (factsIn(serviceLabels).runOf !== undefined) return undefined;
  const aliases = spec?.networks.flatMap((network) => network.aliases) ?? [];
  return [project, composeKey(project, serviceName, aliases), String(slot || 1)];
}

/** Such as `shop-web-1`. All tasks of a global service have the number 1. */
export function replicaName(replica: Replica): string | undefined {
  return partsOf(replica)?.join("-");
}

/** `replicaName`, and the name from the service's name in the cluster if that differs. Clients may use either. */
export function replicaAliases(replica: Replica): string[] {
  const { spec: _, ...withoutKey } = replica;
  return [...new Set([replicaName(replica), replicaName(withoutKey)])].filter((name) => name !== undefined);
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
