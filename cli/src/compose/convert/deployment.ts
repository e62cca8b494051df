import type { DeployBody, StackService } from "@creel/shared/api/stacks";
import { MAX_EXPOSED_PORTS, MAX_IGNORED } from "@creel/shared/api/stacks";
import { placeholdersIn } from "@creel/shared/env-placeholders";
import { MAC_ADDRESS } from "@creel/shared/interface-options";
import type { Role } from "@creel/shared/policy";
import { policyOfSpec } from "../../policy.ts";
import { dependenciesOf } from "../dependencies.ts";
import { droppedIsolation } from "../dropped.ts";
import type { LoadedStack } from "../load.ts";
import type { Service } from "../model.ts";
import type { ResolvedPath } from "../paths/resolve.ts";
import { originOf } from "../problems.ts";
import { applyFixedAddresses } from "./addresses.ts";
import { applyResolvedPaths, type Values } from "./bind-mounts.ts";
import { applyComposeOnlyKeys } from "./compose-only.ts";
import { reservedDevices } from "./devices.ts";
import { applyInterfaceOptions } from "./interfaces.ts";
import { applyJobMode, CONDITIONS, roleOf } from "./jobs.ts";
import { clusterName } from "./names.ts";
import { type FileSpec, type StackServiceSpec, type StackSpecs, usesSecretOrConfig } from "./specs.ts";

/** A service of a deployment, with its key in the compose file. */
export type DeployedService = Omit<StackService, "Spec"> & { key: string; Spec: StackServiceSpec };

/**
 * Extends the `docker stack` specs of the services `keys` with Compose semantics: dependencies, jobs, bind mounts and more.
 * `nameVolumes` names anonymous volumes.
 */
export function deployedServices(
  specs: StackSpecs,
  { model, positions, ignored, fallbacks }: LoadedStack,
  keys: string[],
  resolvedPaths: ReadonlyMap<string, ResolvedPath>,
  values: Values,
  foreign: ReadonlyMap<string, string> = new Map(),
  nameVolumes: (spec: StackServiceSpec, key: string) => void = () => {},
): DeployedService[] {
  return keys.map((key) => {
    const Spec = specs.services.find(({ Name }) => Name === clusterName(specs.name, key))!;
    applyComposeOnlyKeys(Spec, key, model, specs.name, foreign);
    applyInterfaceOptions(Spec, key, model, specs.name);
    applyFixedAddresses(Spec, key, model, specs);
    const service = model.services[key]!;
    const role = roleOf(key, model);
    const isJob = role.kind === "job";
    if (isJob) applyJobMode(Spec, key, model);
    applyResolvedPaths(Spec, resolvedPaths, values);
    nameVolumes(Spec, key);
    if (!isJob && mayOverlap(Spec, service, role)) {
      Spec.UpdateConfig = { Parallelism: 1, Order: "start-first" };
      Spec.RollbackConfig ??= Spec.UpdateConfig;
    }
    const DependsOn = [...dependenciesOf(service, model.services)].map(
      ([other, { condition, restart, required }]) => ({
        Service: clusterName(specs.name, other),
        Condition: CONDITIONS[condition ?? "service_started"],
        Restart: restart ?? false,
        Optional: required === false,
      }),
    );
    return {
      key,
      Spec,
      DependsOn,
      Origin: originOf(`services.${key}`, positions),
      Ignored: [...ignored]
        .filter(([path]) => `${path}.`.startsWith(`services.${key}.`))
        .map(([, text]) => text.slice(0, MAX_IGNORED.length)),
      DroppedIsolation: droppedIsolation(key, service, positions, ignored),
      Fallbacks: fallbacks?.get(key),
      MayKeepRunning: isJob && role.isGuess,
      MayEnd: role.mayEnd && !service.restart && !service.deploy?.restart_policy,
      ExposedPorts: isJob ? undefined : exposedPorts(service),
    };
  });
}

/** The TCP ports in `expose`, whose entries are `PORT[-PORT][/PROTOCOL]`. Those beyond the API's limit are left out. */
function exposedPorts({ expose = [] }: Service): number[] | undefined {
  const ports = expose.flatMap((entry) => {
    const [, first = 0, last = first] = /^(\d+)(?:-(\d+))?(?:\/tcp)?$/i.exec(entry) ?? [];
    const length = Math.min(Number(last) - Number(first) + 1, MAX_EXPOSED_PORTS);
    return Array.from({ length }, (_, i) => Number(first) + i).filter((port) => port > 0 && port <= 65_535);
  });
  return ports.length > 0 ? ports.slice(0, MAX_EXPOSED_PORTS) : undefined;
}

/** Whether updates default to start-first: true for servers without an `image` (built only) that use no exclusive resource. */
function mayOverlap(spec: StackServiceSpec, service: Service, role: Role): boolean {
  const { ContainerSpec, Networks } = spec.TaskTemplate;
  const { image, expose = [], network_mode, deploy } = service;
  const { data, copies } = policyOfSpec(spec);
  const isServer = role.clients !== undefined || (role.isGuess && expose.length > 0);
  const isExclusive =
    data.written.length > 0 ||
    copies.exclusive ||
    ContainerSpec.Devices ||
    reservedDevices(service).length > 0 ||
    network_mode ||
    Networks.some(({ DriverOpts }) => DriverOpts?.[MAC_ADDRESS]) ||
    deploy?.placement?.max_replicas_per_node;
  return !image && !spec.UpdateConfig && isServer && !isExclusive;
}

/**
 * Builds the deploy request with the objects that these services need. Secrets and configs that no service uses are always
 * included.
 */
export function deployBody(
  specs: StackSpecs,
  services: DeployedService[],
  values: Values,
  isPartial: boolean,
): DeployBody {
  const tasks = services.map(({ Spec }) => Spec.TaskTemplate);
  const networks = new Set(tasks.flatMap(({ Networks }) => Networks.map(({ Target }) => Target)));
  const usedBy = (all: StackServiceSpec[], name: string) =>
    all.some((spec) => usesSecretOrConfig(spec, name));
  const chosen = services.map(({ Spec }) => Spec);
  const files = (all: FileSpec[]) =>
    all
      .filter(({ Name }) => !isPartial || usedBy(chosen, Name) || !usedBy(specs.services, Name))
      .map(({ Data, ...spec }) => {
        const data = Buffer.from(Data ?? "", "base64");
        // A value's id is the digest of its data, so data with placeholders is sent inline for the managers to complete.
        return placeholdersIn(data.toString()).length > 0
          ? { ...spec, Data }
          : { ...spec, Value: values.add(data) };
      });
  return {
    Networks: specs.networks.filter(({ Name }) => networks.has(Name)),
    Secrets: files(specs.secrets),
    Configs: files(specs.configs),
    Services: services.map(({ key: _, ...service }) => service as StackService),
    Partial: isPartial,
  };
}
