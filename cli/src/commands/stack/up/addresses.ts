// Handles the cases where a container's address differs from what Compose gives it.

import { resolve } from "node:path";
import { factsIn } from "@creel/shared/service-facts";
import type { DeployedService } from "../../../compose/convert/deployment.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Service } from "../../../compose/model.ts";
import { proxyConfigsIn } from "../../../compose/proxy-configs.ts";
import { policyOfSpec } from "../../../policy.ts";
import type { PreparedDeployment } from "../prepared.ts";

type Stack = Pick<LoadedStack, "model" | "contents" | "folder">;

const STOP_FIRST = { Order: "stop-first" };
const PROXY = /\b(proxy|fastcgi|uwsgi|grpc)_pass\s/;
const RESOLVER = /\bresolver\s/;

/** A warning for each `ipv4_address` or `ipv6_address` that its service does not have yet. */
export function fixedAddressWarnings({
  services,
  objects,
}: Pick<PreparedDeployment, "services" | "objects">): string[] {
  return services.flatMap(({ key, Spec }) => {
    const deployed = objects.services.find((each) => each.Spec.Name === Spec.Name);
    const known = factsIn(deployed?.Spec.Labels).addresses;
    const added = factsIn(Spec.Labels).addresses.filter((address) => !known.includes(address));
    return added.map(
      (address) =>
        `service ${key}: ${address} is its virtual IP, at which other services reach it. Unlike in Compose, its containers cannot bind that address, and their connections come from others: listen on all addresses, and allow the network's subnet`,
    );
  });
}

/** A service's use of a name that resolves to a single replica of another. */
interface Call {
  caller: string;
  called: DeployedService;
  name: string;
  /** The name is in the configuration of a proxy that does not resolve it again. */
  isResolvedOnce: boolean;
}

/** Makes stop-first the default where a proxy needs a replica's address to stay. */
export function keepProxiedAddresses(name: string, stack: Stack, deployed: DeployedService[]): void {
  for (const { called, isResolvedOnce } of callsOfMovingNames(name, stack, deployed)) {
    const { update_config, rollback_config } = stack.model.services[called.key]?.deploy ?? {};
    if (!isResolvedOnce || update_config?.order) continue;
    const { Spec } = called;
    Spec.UpdateConfig = Object.assign({ Parallelism: 1 }, Spec.UpdateConfig, STOP_FIRST);
    if (Spec.RollbackConfig && !rollback_config?.order)
      Spec.RollbackConfig = Object.assign({}, Spec.RollbackConfig, STOP_FIRST);
  }
}

/** A warning for each service that calls a single replica of another, whose address changes with each update. */
export function movingNameWarnings(name: string, stack: Stack, deployed: DeployedService[]): string[] {
  return callsOfMovingNames(name, stack, deployed).map(
    ({ caller, called: { key }, name: found }) =>
      `service ${caller} calls ${found}, whose address changes with each update of ${key}, because the new container starts before the old one stops. nginx resolves a name only once, and then returns 502: call ${key} instead, or give it deploy.update_config.order: stop-first`,
  );
}

function callsOfMovingNames(name: string, stack: Stack, deployed: DeployedService[]): Call[] {
  const { services } = stack.model;
  const moving = deployed.filter(({ Spec }) => {
    const { updates } = policyOfSpec(Spec, { awaitedAs: [], looksOneOff: false });
    return updates.order === "start-first" && !("ReplicatedJob" in Spec.Mode || "GlobalJob" in Spec.Mode);
  });
  const texts = new Map<string, string>();
  return moving.flatMap((called) => {
    const { key } = called;
    const { hostname, container_name, networks = {} } = services[key] ?? {};
    const ofService = [
      key,
      container_name,
      ...Object.values(networks).flatMap(({ aliases = [] }) => aliases),
    ];
    const names = [
      `${escaped(`${name}-${key}-`)}\\d+`,
      ...(hostname && !ofService.includes(hostname) ? [escaped(hostname)] : []),
    ];
    // In a URL, before a port, or as the whole of a value.
    const call = new RegExp(
      `(?<=//|=|\\bserver\\s)(?:${names.join("|")})(?![\\w.-])|(?<![\\w.-])(?:${names.join("|")})(?=:\\d)`,
    );
    return Object.entries(services).flatMap(([caller, service]) => {
      if (caller === key) return [];
      if (!texts.has(caller)) texts.set(caller, configurationOf(service, stack));
      const configuration = texts.get(caller) ?? "";
      const { command = [], environment = {} } = service;
      const settings = [configuration, ...command, ...Object.values(environment).map((value) => `=${value}`)];
      const found = call.exec(settings.join("\n"))?.[0];
      if (!found) return [];
      const isResolvedOnce =
        call.test(configuration) && PROXY.test(configuration) && !RESOLVER.test(configuration);
      return { caller, called, name: found, isResolvedOnce };
    });
  });
}

const escaped = (text: string): string => text.replace(/[^\w-]/g, "\\$&");

/** The files in which a service may name others. */
function configurationOf(service: Service, { contents, folder }: Stack): string {
  const { configs = [], volumes = [], build } = service;
  const paths = [
    ...volumes.flatMap(({ type, source }) => (type === "bind" && source) || []),
    build?.context ?? [],
  ].flat();
  return [
    ...configs.map(({ source }) => contents.configs.get(source) ?? ""),
    ...paths.flatMap((path) => proxyConfigsIn(resolve(folder, path))),
  ].join("\n");
}
