// Handles existing networks whose settings differ from the compose file.
import { isDeepStrictEqual } from "node:util";
import { invalid } from "@creel/shared";
import type { Network, NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf } from "@creel/shared/kinds/deployment";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

/** The stack's network with the settings that can change in place, and their keys; undefined if it has them already. */
export function updatedNetwork(
  view: StoreView,
  wanted: NetworkSpec,
): { network: Network; keys: string[] } | undefined {
  const network = view.networkByName(wanted.name);
  if (!network?.spec || stackOf(network) !== stackOf({ spec: wanted })) return undefined;
  const { attachable, labels } = wanted;
  const keys = [
    ...(network.spec.attachable === attachable ? [] : ["attachable"]),
    ...(areSame(network.spec.labels, labels) ? [] : ["labels"]),
  ];
  if (network.spec.ingress || keys.length === 0) return undefined;
  return { network: { ...network, spec: { ...network.spec, attachable, labels } }, keys };
}

/**
 * Rejects a change of a network's immutable settings. Only warns if the last deployment had the same difference, or if the
 * network belongs to someone else.
 */
export function checkNetworks(view: StoreView, networks: NetworkSpec[], history: Deployment[]): string[] {
  const last = history.findLast(({ refused }) => !refused);
  const before = contentOf(view, last?.content ?? "").networks;
  return networks.flatMap((wanted) => {
    const { name } = wanted;
    const network = view.networkByName(name);
    if (!network?.spec) return [];
    const stack = stackOf({ spec: wanted });
    const fixed = immutableDifferences(network, wanted);
    if (stackOf(network) !== stack) {
      const keys = [...fixed, ...(wanted.attachable && !network.spec.attachable ? ["attachable"] : [])];
      return keys.length === 0
        ? []
        : `network ${name} does not belong to this stack, so its ${keys.join(", ")} ${keys.length > 1 ? "settings" : "setting"} will not be changed: declare it as external, or give it another name`;
    }
    const remedy = `give it another name in the file (name: ${name}-2), or stop the stack with creel down --project ${stack}, which keeps its volumes, and run creel up`;
    const earlier = before.find((each) => each.name === name);
    const changed = earlier
      ? fixed.filter((key) => !immutableDifferences(network, earlier).includes(key))
      : [];
    if (changed.length > 0)
      throw invalid(`network ${name} exists, and its ${changed.join(", ")} cannot be changed: ${remedy}`);
    return fixed.length === 0
      ? []
      : `network ${name} differs from the compose file in ${fixed.join(", ")}, which cannot be changed: ${remedy}`;
  });
}

const areSame = (a: object = {}, b: object = {}): boolean => isDeepStrictEqual({ ...a }, { ...b });

/** The compose keys of the immutable settings that differ. An address that the file omits matches any. */
function immutableDifferences({ spec, subnet, gateway }: Network, wanted: NetworkSpec): string[] {
  const differs = (requested: string, ...actual: (string | undefined)[]) =>
    requested !== "" && !actual.includes(requested);
  const found = {
    internal: wanted.internal !== spec?.internal,
    subnet: differs(wanted.subnet, spec?.subnet, subnet) || differs(wanted.subnet6, spec?.subnet6),
    gateway: differs(wanted.gateway, spec?.gateway, gateway) || differs(wanted.gateway6, spec?.gateway6),
    ip_range: wanted.ipRange !== spec?.ipRange,
    aux_addresses: !areSame(wanted.auxAddresses, spec?.auxAddresses),
    enable_ipv6: wanted.ipv6 !== spec?.ipv6,
    driver_opts: !areSame(wanted.options, spec?.options),
  };
  return Object.entries(found).flatMap(([key, isOther]) => (isOther ? key : []));
}
