// Warns where a container's address differs from what Compose gives it.

import { resolve } from "node:path";
import { factsIn } from "@creel/shared/service-facts";
import type { DeployedService } from "../../../compose/convert/deployment.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Service } from "../../../compose/model.ts";
import { proxyConfigsIn } from "../../../compose/proxy-configs.ts";
import { policyOfSpec } from "../../../policy.ts";
import type { PreparedDeployment } from "../prepared.ts";

type Stack = Pick<LoadedStack, "model" | "contents" | "folder">;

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

/** A warning for each service that calls a single replica of another, whose address changes with each update. */
export function movingNameWarnings(name: string, stack: Stack, deployed: DeployedService[]): string[] {
  const { services } = stack.model;
  const moving = deployed.filter(({ Spec }) => {
    const { updates } = policyOfSpec(Spec, { awaitedAs: [], looksOneOff: false });
    return updates.order === "start-first" && !("ReplicatedJob" in Spec.Mode || "GlobalJob" in Spec.Mode);
  });
  const texts = new Map<string, string>();
  return moving.flatMap(({ key }) => {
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
      if (!texts.has(caller)) texts.set(caller, settingsOf(service, stack));
      const found = call.exec(texts.get(caller) ?? "")?.[0];
      return found
        ? `service ${caller} calls ${found}, whose address changes with each update of ${key}, because the new container starts before the old one stops. nginx resolves a name only once, and then returns 502: call ${key} instead, or give it deploy.update_config.order: stop-first`
        : [];
    });
  });
}

const escaped = (text: string): string => text.replace(/[^\w-]/g, "\\$&");

/** The text in which a service may name others. */
function settingsOf(service: Service, { contents, folder }: Stack): string {
  const { command = [], environment = {}, configs = [], volumes = [], build } = service;
  const paths = [
    ...volumes.flatMap(({ type, source }) => (type === "bind" && source) || []),
    build?.context ?? [],
  ].flat();
  return [
    ...command,
    ...Object.values(environment).map((value) => `=${value}`),
    ...configs.map(({ source }) => contents.configs.get(source) ?? ""),
    ...paths.flatMap((path) => proxyConfigsIn(resolve(folder, path))),
  ].join("\n");
}
