import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contextIn, policyOf } from "@creel/shared/policy";
import { dependenciesOf } from "../round.ts";

/**
 * Whether only other services call it, and two versions may run at once. Excludes queue workers, which would consume jobs while
 * out of rotation.
 */
export function isInternalServer(spec: ServiceSpec, { services }: StackContent): boolean {
  const { role, updates } = policyOf(spec, contextIn(services, spec.name));
  return role.kind === "server" && role.clients !== "visitors" && updates.order === "start-first";
}

/** Whether a proxy or another service calls it. Their keep-alive connections stay with the old tasks, and hide the new ones' errors. */
export function hasPooledCallers(spec: ServiceSpec, content: StackContent): boolean {
  const { role, routes, ports, updates } = policyOf(spec, contextIn(content.services, spec.name));
  if (routes.length > 0 || updates.order !== "start-first") return false;
  if (role.clients !== "visitors") return role.clients === "services";
  const isLocal = ports.every(({ hostIp = "" }) => hostIp.startsWith("127.") || hostIp === "::1");
  return content.services
    .filter((site) => site.spec.name !== spec.name && policyOf(site.spec).servesVisitors)
    .some((site) => isLocal || dependenciesOf(content, site.spec.name).has(spec.name));
}
