import { isDeepStrictEqual } from "node:util";
import type {
  Attachment,
  GenericResource,
  PortConfig,
  ServiceSpec,
  TaskSpec,
} from "@creel/shared/api/services";
import { ALL_DEVICES, isDeviceKind } from "@creel/shared/devices";
import { invalid } from "@creel/shared/errors";
import { keyValues } from "../../options/key-values.ts";
import { addressFields, type PublishedPort } from "../../options/ports.ts";
import { changedByKey, changedList, changedMap, merge, merged } from "./changes.ts";
import { changedReferences } from "./references.ts";
import { applyContainerOptions } from "./spec-container.ts";
import type { SpecOptions } from "./spec-options.ts";

/** Finds the id of an object by its name. */
export type FindId = (kind: "networks" | "secrets" | "configs", name: string) => Promise<string>;

/** Applies the options to a spec; other fields stay as they are. */
export async function applyOptions(spec: ServiceSpec, o: SpecOptions, idOf: FindId): Promise<ServiceSpec> {
  const task: ServiceSpec["TaskTemplate"] = {
    ...spec.TaskTemplate,
    ContainerSpec: {
      ...applyContainerOptions(spec.TaskTemplate.ContainerSpec, o),
      ...(await referencesOf(spec.TaskTemplate.ContainerSpec, o, idOf)),
    },
  };
  merge(task, "Resources", {
    Limits: merged(task.Resources?.Limits, {
      NanoCPUs: o.limitCpu,
      MemoryBytes: o.limitMemory,
      Pids: o.limitPids,
    }),
    Reservations: merged(task.Resources?.Reservations, {
      NanoCPUs: o.reserveCpu,
      MemoryBytes: o.reserveMemory,
      GenericResources: genericResourcesOf(task.Resources, o),
    }),
  });
  merge(task, "RestartPolicy", {
    Condition: o.restartCondition,
    Delay: o.restartDelay,
    MaxAttempts: o.restartMaxAttempts,
    Window: o.restartWindow,
  });
  merge(task, "Placement", {
    Constraints: changedList(task.Placement?.Constraints, o.constraint, o.constraintAdd, o.constraintRm),
    Preferences: changedByKey(
      o.placementPref ? undefined : task.Placement?.Preferences,
      (o.placementPref ?? o.placementPrefAdd)?.map(parsePreference),
      o.placementPrefRm?.map((text) => parsePreference(text).Spread.SpreadDescriptor),
      ({ Spread }) => Spread?.SpreadDescriptor ?? "",
    ),
    MaxReplicas: o.replicasMaxPerNode,
  });
  merge(task, "LogDriver", { Name: o.logDriver, Options: o.logOpt && keyValues(o.logOpt) });
  const networks = await networksOf(task.Networks, o, (name) => idOf("networks", name));
  if (networks !== undefined) task.Networks = networks;
  if (o.force) task.ForceUpdate = (task.ForceUpdate ?? 0) + 1;

  const result: ServiceSpec = { ...spec, TaskTemplate: task };
  const labels = changedMap(spec.Labels, o.label ?? o.labelAdd, o.labelRm);
  if (labels !== undefined) result.Labels = labels;
  if (o.replicas !== undefined) result.Mode = withReplicas(spec.Mode, o.replicas);
  if (o.maxConcurrent !== undefined) result.Mode = withMaxConcurrent(result.Mode, o.maxConcurrent);
  for (const [key, name] of [
    ["UpdateConfig", "update"],
    ["RollbackConfig", "rollback"],
  ] as const) {
    merge(result, key, {
      Parallelism: o[`${name}Parallelism`],
      Delay: o[`${name}Delay`],
      Order: o[`${name}Order`],
      FailureAction: o[`${name}FailureAction`],
      Monitor: o[`${name}Monitor`],
      MaxFailureRatio: o[`${name}MaxFailureRatio`],
    });
    // the API reads a missing parallelism as 0, which replaces all tasks at once
    const config = result[key];
    if (config && !spec[key]) config.Parallelism ??= 1;
  }
  merge(result, "EndpointSpec", { Ports: portsOf(spec.EndpointSpec?.Ports, o), Mode: o.endpointMode });
  return result;
}

/** The `--x-rm` options, with their values, that remove nothing from the spec. */
export async function unmatchedRemovals(spec: ServiceSpec, o: SpecOptions, idOf: FindId): Promise<string[]> {
  const unmatched: string[] = [];
  for (const [key, values] of Object.entries(o)) {
    if (!key.endsWith("Rm") || !Array.isArray(values)) continue;
    const without = (removed: unknown[]) =>
      applyOptions(structuredClone(spec), { healthcheck: true, [key]: removed }, idOf);
    const option = `--${key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
    for (const value of values)
      if (isDeepStrictEqual(await without([value]), await without([])))
        unmatched.push(
          `${option} ${typeof value === "string" ? value : `${value.target}/${value.protocol}`}`,
        );
  }
  return unmatched;
}

async function referencesOf(
  { Secrets, Configs }: ServiceSpec["TaskTemplate"]["ContainerSpec"],
  o: SpecOptions,
  idOf: FindId,
) {
  const secrets = await changedReferences(
    Secrets,
    o.secret ?? o.secretAdd,
    o.secretRm,
    ({ SecretName }) => SecretName,
    async ({ source, file }) => ({
      File: file,
      SecretID: await idOf("secrets", source),
      SecretName: source,
    }),
  );
  const configs = await changedReferences(
    Configs,
    o.config ?? o.configAdd,
    o.configRm,
    ({ ConfigName }) => ConfigName,
    async ({ source, file }) => ({
      File: file,
      ConfigID: await idOf("configs", source),
      ConfigName: source,
    }),
  );
  return { ...(secrets && { Secrets: secrets }), ...(configs && { Configs: configs }) };
}

function withReplicas(mode: ServiceSpec["Mode"], replicas: number): ServiceSpec["Mode"] {
  if (mode.Global || mode.GlobalJob)
    throw invalid("replicas can only be used with replicated or replicated-job mode");
  if (!mode.ReplicatedJob) return { Replicated: { Replicas: replicas } };
  return { ReplicatedJob: { ...mode.ReplicatedJob, TotalCompletions: replicas } };
}

function withMaxConcurrent(mode: ServiceSpec["Mode"], maxConcurrent: number): ServiceSpec["Mode"] {
  if (!mode.ReplicatedJob) throw invalid("max-concurrent can only be used with replicated-job mode");
  return { ReplicatedJob: { ...mode.ReplicatedJob, MaxConcurrent: maxConcurrent } };
}

function genericResourcesOf(resources: TaskSpec["Resources"], o: SpecOptions): GenericResource[] | undefined {
  const before = resources?.Reservations;
  const added = (o.genericResource ?? o.genericResourceAdd)?.map((text) => {
    // A device name can look like a count, so reserving a device by name is only possible in compose files.
    if (text.endsWith(`=${ALL_DEVICES}`) && isDeviceKind(text))
      return { NamedResourceSpec: { Kind: text.slice(0, text.lastIndexOf("=")), Value: ALL_DEVICES } };
    const [, Kind, n] = /^([^=]+)=(\d+)$/.exec(text) ?? [];
    if (Kind === undefined) throw invalid(`invalid generic resource "${text}": use KIND=NUMBER`);
    return { DiscreteResourceSpec: { Kind, Value: Number(n) } };
  });
  const removed = o.genericResourceRm?.map((text) => text.split("=")[0]);
  return changedByKey<GenericResource>(
    before?.GenericResources,
    added,
    removed,
    ({ DiscreteResourceSpec: discrete, NamedResourceSpec: named }) =>
      discrete?.Kind ??
      (named && isDeviceKind(named.Kind) && named.Value === ALL_DEVICES
        ? named.Kind
        : `${named?.Kind}=${named?.Value}`),
  );
}

async function networksOf(
  before: Attachment[] | undefined,
  o: SpecOptions,
  networkId: (name: string) => Promise<string>,
): Promise<Attachment[] | undefined> {
  const added = (o.network ?? o.networkAdd)?.map(parseAttachment);
  const byId = async (network: Attachment) => ({ ...network, Target: await networkId(network.Target) });
  return changedByKey(
    before,
    added && (await Promise.all(added.map(byId))),
    o.networkRm && (await Promise.all(o.networkRm.map(networkId))),
    ({ Target }) => Target,
  );
}

/** A network's name, or `name=NETWORK,alias=NAME,driver-opt=KEY=VALUE`. */
function parseAttachment(text: string): Attachment {
  if (!text.includes("=")) return { Target: text };
  const found: Attachment = { Target: "" };
  for (const field of text.split(",")) {
    const [key, value = ""] = field.split(/=(.*)/s) as [string, string?];
    if (key === "name") found.Target = value;
    else if (key === "alias") found.Aliases = [...(found.Aliases ?? []), value];
    else if (key === "driver-opt") found.DriverOpts = { ...found.DriverOpts, ...keyValues([value]) };
    else throw invalid(`invalid field key ${key} in network "${text}": use name, alias or driver-opt`);
  }
  if (found.Target === "") throw invalid(`network name is not set in "${text}"`);
  return found;
}

function portsOf(before: PortConfig[] | undefined, o: SpecOptions): PortConfig[] | undefined {
  if (o.publish === undefined && o.publishAdd === undefined && o.publishRm === undefined) return undefined;
  const matches = (port: PublishedPort) => (config: PortConfig) =>
    config.TargetPort === port.target &&
    config.Protocol === port.protocol &&
    // with an address, the port stays on its other ones
    (!config.HostIP || config.HostIP === (addressFields(port.hostIp).HostIP ?? config.HostIP));
  const kept = (before ?? []).filter((config) => !(o.publishRm ?? []).some((port) => matches(port)(config)));
  return [...kept, ...portConfigs(o.publish ?? o.publishAdd ?? [])];
}

/** The ports of an option in the API's format. */
export function portConfigs(ports: PublishedPort[]): PortConfig[] {
  return ports.flatMap(expandPortRange).map((port) => ({
    Protocol: port.protocol,
    TargetPort: port.target,
    ...(port.published > 0 && { PublishedPort: port.published }),
    PublishMode: port.mode,
    ...addressFields(port.hostIp),
  }));
}

function parsePreference(text: string): { Spread: { SpreadDescriptor: string } } {
  const [strategy, value] = text.split(/=(.*)/s);
  if (strategy !== "spread" || !value)
    throw invalid(`invalid placement preference "${text}": use spread=NAME`);
  return { Spread: { SpreadDescriptor: value } };
}

/** Splits a range of published ports for one target into single ports. */
function expandPortRange(port: PublishedPort): PublishedPort[] {
  const { publishedEnd = port.published, ...singlePort } = port;
  return Array.from({ length: publishedEnd - port.published + 1 }, (_, i) => ({
    ...singlePort,
    published: port.published + i,
  }));
}
