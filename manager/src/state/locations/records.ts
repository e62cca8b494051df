import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { isPerNode, type StoreView } from "../store/mod.ts";
import { UNKNOWN } from "./copies.ts";
import { isOnEachNode, serviceNameOf } from "./names.ts";

/** The action that records where a volume's data is. */
export function putVolume(name: string, copies: VolumeCopy[], ifVersion = 0): Action {
  return {
    kind: { $case: "putVolume", value: { volume: { id: name, meta: undefined, copies }, ifVersion } },
  };
}

/** The actions that drop the records of the volume copies that match. */
export function forgetCopies(
  view: StoreView,
  matches: (name: string, copy: VolumeCopy) => boolean,
): Action[] {
  return view.volumes().flatMap(({ id, copies }) => {
    const others = copies.filter((copy) => !matches(id, copy));
    return others.length < copies.length ? [putVolume(id, others)] : [];
  });
}

/** The actions for a node that never returns. The records of its other copies stay, so that their tasks wait for a restore. */
export function forgetDispensableVolumesOn(nodeId: string, view: StoreView): Action[] {
  return forgetCopies(view, (name, copy) => copy.nodeId === nodeId && isDispensable(view, name, copy));
}

/** Whether the copy was never created, belongs to its node, or is that of a member, which gets its data from the others. */
function isDispensable(view: StoreView, name: string, copy: VolumeCopy): boolean {
  if (!copy.settled) return copy.createdAt === UNKNOWN;
  const users = Object.keys(copy.users);
  const services = users
    .flatMap((user) => view.serviceByName(serviceNameOf(user)) ?? [])
    .filter(({ spec }) =>
      policyOf(spec).data.volumes.some(({ source }) => source === name || isTemplate(source)),
    );
  if (services.length === 0) return users.length > 0 && users.every(isOnEachNode);
  return services.some(({ spec }) => spec.task.members) || services.every(isPerNode);
}
