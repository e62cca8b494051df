import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Overlap } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contextIn, isTemplate, policyOf } from "@creel/shared/policy";
import { joinedServices } from "@creel/shared/stack";
import type { StoreView } from "../../../state/store/mod.ts";
import { dependenciesOf } from "../round.ts";

/** Whether the tasks of a service's next spec may run beside those of its current one. */
export function overlapOf(
  view: StoreView,
  current: ServiceSpec,
  next: ServiceSpec,
  isInternal = false,
): Overlap {
  const others = view.services().flatMap(({ spec }) => (spec && spec.name !== next.name ? [spec] : []));
  const isJoined = others.some(({ task }) => joinedServices(task?.container).includes(next.name));
  const [before, after] = [policyOf(current), policyOf(next)];
  if (!(isInternal || after.servesVisitors) || before.copies.exclusive || after.copies.exclusive || isJoined)
    return Overlap.OVERLAP_NEVER;
  // old tasks would get connections on a port that they may not have
  const targets = (spec: ServiceSpec) =>
    (spec.endpoint?.ports ?? []).map((port) => `${port.targetPort}/${port.protocol}`);
  if (targets(next).some((target) => !targets(current).includes(target))) return Overlap.OVERLAP_NEVER;

  const contested = after.data.written
    .map(({ source }) => source)
    .filter((source) => before.data.written.some((mount) => mount.source === source));
  if (contested.length === 0 || isInternal) return Overlap.OVERLAP_ALWAYS;
  // Another service's mount, such as a backup sidecar's, is no evidence that this program can run twice on its data.
  const canRunTwice =
    next.update?.order === "start-first" || (before.copies.shareNode && !contested.some(isTemplate));
  return canRunTwice ? Overlap.OVERLAP_IF_HTTP : Overlap.OVERLAP_NEVER;
}

/**
 * Whether only other services call it, and two versions may run at once. Excludes queue workers, which would consume jobs on
 * standby.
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
