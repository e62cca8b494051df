import { Ownership, ServiceLimits } from "../gen/creel/cluster/v1/users.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The owning stacks of volumes, images, container names and objects without a stack label. */
export const OWNERSHIPS: Kind<Ownership> = defineKind("ownership", Ownership);

/** One for each service that a deployer has created or changed. */
export const SERVICE_LIMITS: Kind<ServiceLimits> = defineKind("service-limits", ServiceLimits);

/** Whether an ownership record outlives its stack. Nodes do not report when an image or container name is gone. */
export function outlivesStack(id: string): boolean {
  return /^(image|container-name)\//.test(id);
}
