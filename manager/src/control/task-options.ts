import { isIP } from "node:net";
import { invalid } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isMacAddress, LINK_LOCAL_ADDRESSES, MAC_ADDRESS } from "@creel/shared/interface-options";
import { STACK_VALUES } from "@creel/shared/kinds/deployment";
import { joinedServices, MAX_SENT_BYTES, sentParts } from "@creel/shared/stack";
import { type StoreView, stackOf } from "../state/store/mod.ts";

/** Rejects references to uploaded files that the stack does not have, and to namespaces of nonexistent services. */
export function checkStackReferences(spec: ServiceSpec, view: StoreView): void {
  const container = spec.task?.container;
  const stack = stackOf({ spec });
  for (const name of joinedServices(container)) {
    if (!view.serviceByName(name) || name === spec.name)
      throw invalid(
        `service ${spec.name} cannot share namespaces with ${name}: there is no other service of that name`,
      );
  }
  for (const { source, target, parts } of container?.sent?.files ?? []) {
    if (!target.startsWith("/")) throw invalid(`the target of ${source} must be an absolute path: ${target}`);
    if (!parts.every((id) => id.startsWith(`${stack}/`) && view.of(STACK_VALUES).get(id)))
      throw invalid(`the managers do not have the files of ${source}: send them with creel up`);
  }
  const bytes = sentParts(container).reduce((sum, id) => sum + view.of(STACK_VALUES).get(id)!.data.length, 0);
  // allow for file names and modes, and for a directory that is mounted twice
  if (bytes > 2 * MAX_SENT_BYTES)
    throw invalid(
      `the files sent with service ${spec.name} are too large (${bytes} bytes): put them into the image or a volume`,
    );
}

/** Rejects malformed interface addresses, and a MAC address that two tasks would have at the same time. */
export function checkInterfaces({ task, mode, update, rollback }: ServiceSpec): void {
  for (const { driverOptions: options } of task?.networks ?? []) {
    const malformed = options[LINK_LOCAL_ADDRESSES]?.split(",").find((address) => !isIP(address));
    if (malformed !== undefined)
      throw invalid(`${LINK_LOCAL_ADDRESSES}: "${malformed}" is not an IP address`);
    const mac = options[MAC_ADDRESS];
    if (mac === undefined) continue;
    if (!isMacAddress(mac)) throw invalid(`${MAC_ADDRESS}: "${mac}" is not a unicast MAC address`);
    const isSingleTask =
      mode?.$case === "replicated"
        ? mode.value.replicas <= 1
        : mode?.$case === "replicatedJob" && mode.value.totalCompletions <= 1;
    if (!isSingleTask || [update, rollback].some((each) => each?.order === "start-first"))
      throw invalid(
        `only one task can have the MAC address ${mac}: use one replica, and the order stop-first`,
      );
  }
}
