// What two environments on one cluster would both use, although each is meant to have its own.

import { isCreelError } from "@creel/shared/errors";
import { ROUTE_LABEL } from "@creel/shared/labels";
import type { Model } from "../compose/model.ts";
import { composeLabels } from "../policy.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import { loadEnvironment } from "./load.ts";

/** Something of a cluster that a stack uses. */
export interface Use {
  kind: "volume" | "device" | "path" | "network" | "secret" | "config" | "host";
  name: string;
  /** Tells those of one name apart: a device's server, a host's paths. */
  detail?: string;
  /** Of a path: nothing is written to it. */
  isReadOnly?: boolean;
}

interface Mount {
  Type?: string;
  Source?: string;
  ReadOnly?: boolean;
  VolumeOptions?: { DriverConfig?: { Options?: Record<string, string> } };
}

/** The parts of a service's spec that name things outside it. */
export interface UsingSpec {
  Labels?: Record<string, string>;
  TaskTemplate: {
    Networks?: { Target: string }[];
    ContainerSpec: {
      Labels?: Record<string, string>;
      Mounts?: Mount[];
      Secrets?: { SecretName?: string }[];
      Configs?: { ConfigName?: string }[];
    };
  };
}

/** Paths that are the node's own, and no stack's data. */
const OF_NODE = /^\/($|(var\/run|run|dev|proc|sys|etc)(\/|$))/;
/** A volume's name that differs between stacks when it is filled in. */
const OF_SERVICE = /\{\{[^}]*\.(Service\.|Task\.(ID|Name))/;
const NODE_NETWORKS = ["host", "bridge", "none"];

/** What these services use. `networks`: the names of networks, by id. */
export function usesOf(specs: UsingSpec[], networks: Map<string, string>): Use[] {
  return specs.flatMap(({ Labels, TaskTemplate: { Networks = [], ContainerSpec: container } }): Use[] => [
    ...(container.Mounts ?? []).flatMap(usesOfMount),
    ...Networks.map(({ Target }) => networks.get(Target) ?? Target)
      .filter((name) => !NODE_NETWORKS.includes(name))
      .map((name): Use => ({ kind: "network", name })),
    ...(container.Secrets ?? []).map(({ SecretName: name = "" }): Use => ({ kind: "secret", name })),
    ...(container.Configs ?? []).map(({ ConfigName: name = "" }): Use => ({ kind: "config", name })),
    ...hostsIn({ ...container.Labels, ...Labels }),
  ]);
}

function usesOfMount({ Type, Source: name, ReadOnly: isReadOnly = false, VolumeOptions }: Mount): Use[] {
  if (!name) return [];
  if (Type === "bind") return OF_NODE.test(name) ? [] : [{ kind: "path", name, isReadOnly }];
  if (Type !== "volume") return [];
  const { device = "", o = "" } = VolumeOptions?.DriverConfig?.Options ?? {};
  const uses: Use[] = [{ kind: "volume", name }];
  if (device.includes("/"))
    uses.push({ kind: "device", name: device, detail: /addr=[^,]*/.exec(o)?.[0] ?? "" });
  return uses.filter((use) => !OF_SERVICE.test(use.name));
}

function hostsIn(labels: Record<string, string>): Use[] {
  return Object.entries(labels)
    .filter(([label]) => label.startsWith(ROUTE_LABEL) && label.endsWith(".hosts"))
    .flatMap(([label, hosts]) => {
      const detail = labels[label.replace(/hosts$/, "paths")] ?? "/";
      return hosts.split(",").map((host): Use => ({ kind: "host", name: host.trim(), detail }));
    });
}

/** The files of another environment than the command's; undefined if they cannot be read. */
function modelOf(environment: StackEnvironment, folder: string): Model | undefined {
  try {
    // the shell's variables are meant for the environment that the command is about
    return loadEnvironment(environment, { namesOnly: true }, { env: { HOME: process.env.HOME }, folder })
      .model;
  } catch (error) {
    // a checkout need not have the files of other environments
    if (isCreelError(error, "invalid_stack_file") || isCreelError(error, "invalid_parameter"))
      return undefined;
    throw error;
  }
}

/** The volumes and hosts in an environment's files. They are its own also while it is not deployed. */
export function writtenUses(environment: StackEnvironment, folder: string): Use[] {
  const { volumes = {}, services = {} }: Partial<Model> = modelOf(environment, folder) ?? {};
  return [
    ...Object.entries(volumes).map(
      ([key, { name, external }]): Use => ({
        kind: "volume",
        name: name ?? (external ? key : `${environment.stack}_${key}`),
      }),
    ),
    ...Object.values(services).flatMap((service) => hostsIn(composeLabels(service))),
  ];
}

/** The files of these secrets from which another environment takes a secret too. */
export function commonSecretFiles(
  secrets: Model["secrets"],
  other: StackEnvironment,
  folder: string,
): string[] {
  const filesOf = (all: Model["secrets"] = {}) => Object.values(all).flatMap(({ file }) => file ?? []);
  const own = filesOf(secrets);
  const theirs = own.length > 0 ? filesOf(modelOf(other, folder)?.secrets) : [];
  return own.filter((file) => theirs.includes(file));
}

const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`);

function meet(a: Use, b: Use): boolean {
  if (a.kind !== b.kind || a.name === "") return false;
  if (a.kind !== "path") return a.name === b.name && a.detail === b.detail;
  return !(a.isReadOnly && b.isReadOnly) && (isWithin(a.name, b.name) || isWithin(b.name, a.name));
}

/** Those of `own` that `other` has too, such as "the volume data", except those with a name in `shared`. */
export function overlap(own: Use[], other: Use[], shared: string[]): string[] {
  const isShared = (use: Use) => shared.includes(use.name);
  const found = own.filter(
    (use) => !isShared(use) && other.some((each) => !isShared(each) && meet(use, each)),
  );
  return [...new Set(found.map(({ kind, name }) => `the ${kind} ${name}`))];
}
