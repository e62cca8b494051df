import { STACK_LABEL } from "@creel/shared/stack";
import type { LoadedStack } from "../load.ts";
import type { FileObject, Model, Network } from "../model.ts";
import { clusterName, type StackNames } from "./names.ts";
import { serviceSpec } from "./service.ts";
import type { FileSpec, NetworkSpec, StackSpecs } from "./specs.ts";

export function stackNames(name: string, model: Partial<Model>): StackNames {
  return {
    stack: name,
    labels: (own = {}) => ({ ...own, [STACK_LABEL]: name }),
    of: (kind, key) => {
      const { external, name: given } = model[kind]?.[key] ?? {};
      if (external) return given ?? key;
      return given ?? (kind === "networks" ? clusterName(name, key) : `${name}_${key}`);
    },
  };
}

/** Converts a loaded stack to the API's format, with `name` as its name in the cluster. */
export function stackSpecs(name: string, { model, contents }: LoadedStack): StackSpecs {
  const names = stackNames(name, model);
  const { labels } = names;
  const networks = usedNetworks(model);
  const ownNetworks = networks.filter((key) => !model.networks[key]?.external);
  const files = (kind: "secrets" | "configs") =>
    Object.entries(model[kind])
      .filter(([key]) => contents[kind].has(key))
      .map(([key, object]) => fileSpec(names.of(kind, key), object, contents[kind].get(key)!, labels));
  const external = (kind: "networks" | "secrets" | "configs", keys = Object.keys(model[kind])): string[] =>
    keys.filter((key) => model[kind][key]?.external).map((key) => names.of(kind, key));
  return {
    name,
    networks: ownNetworks.map((key) =>
      networkSpec(names.of("networks", key), model.networks[key] ?? {}, labels),
    ),
    secrets: files("secrets"),
    configs: files("configs"),
    services: Object.entries(model.services)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, service]) => serviceSpec(key, service, model, names)),
    external: {
      networks: external("networks", networks),
      secrets: external("secrets"),
      configs: external("configs"),
    },
  };
}

/** The networks that services use; a service without networks uses `default`. */
function usedNetworks({ services }: Model): string[] {
  const used = new Set<string>();
  for (const { networks = {} } of Object.values(services)) {
    const keys = Object.keys(networks);
    for (const key of keys.length > 0 ? keys : ["default"]) used.add(key);
  }
  return [...used].sort();
}

function networkSpec(name: string, network: Network, labels: StackNames["labels"]): NetworkSpec {
  const { internal, attachable, ipam } = network;
  const isBridge = network.driver === "bridge";
  // Keep only the MTU: the other bridge options are specific to one host.
  const mtuOptions = Object.entries(network.driver_opts ?? {}).filter(([option]) => option.endsWith(".mtu"));
  const [driver, driver_opts] = isBridge
    ? ["overlay", Object.fromEntries(mtuOptions)]
    : [network.driver, network.driver_opts];
  const config = ipam?.config?.map(({ subnet, gateway, ip_range, aux_addresses }) => ({
    ...(ip_range !== undefined && { IPRange: ip_range }),
    ...(aux_addresses !== undefined && { AuxiliaryAddresses: aux_addresses }),
    ...(subnet !== undefined && { Subnet: subnet }),
    ...(gateway !== undefined && { Gateway: gateway }),
  }));
  return {
    Name: name,
    Driver: driver ?? "overlay",
    Labels: labels(network.labels),
    ...(driver_opts && { Options: driver_opts }),
    ...(internal && { Internal: true }),
    ...(attachable && { Attachable: true }),
    ...(network.enable_ipv6 && { EnableIPv6: true }),
    ...(ipam && {
      IPAM: { ...(ipam.driver !== undefined && { Driver: ipam.driver }), ...(config && { Config: config }) },
    }),
  };
}

function fileSpec(name: string, object: FileObject, data: Buffer, labels: StackNames["labels"]): FileSpec {
  const { driver, driver_opts, template_driver } = object;
  return {
    Name: name,
    Labels: labels(object.labels),
    ...(driver === undefined && { Data: data.toString("base64") }),
    ...(driver !== undefined && { Driver: { Name: driver, ...(driver_opts && { Options: driver_opts }) } }),
    ...(template_driver !== undefined && { Templating: { Name: template_driver } }),
  };
}
