import { Ownership, ServiceLimits } from "../gen/creel/cluster/v1/users.ts";
import { defineKind, type Kind } from "./kind.ts";

/** To which stacks volumes, images, container names and objects without a stack's label belong. */
export const OWNERSHIPS: Kind<Ownership> = defineKind("ownership", Ownership);

/** One for each service that a deployer has created or changed. */
export const SERVICE_LIMITS: Kind<ServiceLimits> = defineKind("service-limits", ServiceLimits);

/** Whether the record with this id outlives its stack: no node says when an image or a container name is gone. */
export function isLasting(id: string): boolean {
  return /^(image|container-name)\//.test(id);
}
