import type { LogSelector } from "@creel/shared/gen/engine/v1/logs.ts";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Scope } from "./scope.ts";

/**
 * Restricts log selectors to what the user may read. A viewer reads all logs. A deployer reads those of their
 * services; for removed services, only logs written in one of their stacks, since the name may have belonged
 * to someone else.
 */
export function limitedSelectors(scope: Scope, selectors: LogSelector[]): LogSelector[] {
  if (scope.user.role === "viewer") return selectors;
  return selectors.flatMap((selector) => {
    const { serviceId, serviceName = "", stack } = selector;
    if (serviceId !== undefined) {
      const service = scope.view.service(serviceId);
      if (!service) return [];
      scope.checkOwns("look into the service", service.spec);
      return [selector];
    }
    if (stack !== undefined && !scope.hasStack(stack))
      throw scope.refuse(`look into the stack ${stack}: they have ${scope.stacksText()}`);
    const own =
      stack ??
      scope.view.serviceByName(serviceName)?.spec.labels[STACK_LABEL] ??
      scope.stackOfName(serviceName);
    return scope.hasStack(own) ? [{ ...selector, stack: own }] : [];
  });
}
