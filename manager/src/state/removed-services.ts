// The services that a stack had, so that the check for losses does not depend on the order of commands.

import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { contentOf, deploymentsOf } from "@creel/shared/kinds/deployment";
import { recordOf, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { classifyMount, dataMounts } from "@creel/shared/mount-kinds";
import { policyOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import type { StoreView } from "./store/mod.ts";

type RemovedService = Pick<StackService, "spec" | "fallbacks" | "undeclaredPorts">;

/** The services that the stack had, as last deployed. They lack the volumes that are deleted, or that ended with them. */
export function removedServices(view: StoreView, stack: string): RemovedService[] {
  const known: RemovedService[] = [
    ...(recordOf(view, stack)?.removedServices ?? []).map((spec) => ({
      spec,
      fallbacks: [],
      undeclaredPorts: [],
    })),
    ...deploymentsOf(view, stack)
      .filter(({ state }) => state === "completed")
      .flatMap(({ content }) => contentOf(view, content).services),
  ].filter(({ spec }) => !view.serviceByName(spec.name));
  const exists = (mount: Mount): boolean =>
    classifyMount(mount).storage === "path" ||
    view.nodes().some(({ description }) => {
      const name = mount.source.replace("{{.Task.Slot}}", "1");
      return description?.volumes.includes(name) && !description.volumeFacts?.anonymous.includes(name);
    });
  return [...new Map(known.map((each) => [each.spec.name, each])).values()].map((service) => {
    const { task } = service.spec;
    const container = { ...task.container, mounts: task.container.mounts.filter(exists) };
    return { ...service, spec: { ...service.spec, task: { ...task, container } } };
  });
}

/** A stack's removal deletes its deployments. Its record then tells where the services had their data, unless that goes too. */
export function rememberServices(view: StoreView, stack: string, keepsData: boolean): ObjectWrite[] {
  const record = view.of(STACK_RECORDS).get(stack);
  if (!record) return [];
  const hasData = (spec: ServiceSpec): boolean =>
    dataMounts(spec.task.container.mounts).length > 0 &&
    !policyOf(spec).data.isCache &&
    factsIn(spec.labels).runOf === undefined;
  const specs = view.servicesOfStack(stack).map(({ spec }) => spec);
  // A repeated removal finds no services.
  const earlier = removedServices(view, stack).map(({ spec }) => spec);
  const remembered = (keepsData ? [...specs, ...earlier] : []).filter(hasData).map(
    ({
      name,
      task: {
        container: { image, mounts },
      },
    }) => ServiceSpec.fromPartial({ name, task: { container: { image, mounts } } }),
  );
  if (remembered.length + record.removedServices.length === 0) return [];
  return [STACK_RECORDS.put({ ...record, removedServices: remembered }, record.meta.version)];
}
