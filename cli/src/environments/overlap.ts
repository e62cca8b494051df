// Detects resources that two environments on one cluster would share by accident.

import { existsSync } from "node:fs";
import { isCreelError } from "@creel/shared/errors";
import { ROUTE_LABEL } from "@creel/shared/labels";
import { isCommonPath } from "@creel/shared/mount-kinds";
import { overlaps } from "@creel/shared/overlap";
import type { LoadedStack } from "../compose/load.ts";
import type { Model } from "../compose/model.ts";
import { composeLabels } from "../policy.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import { loadEnvironment } from "./load.ts";

/** A cluster resource that a stack uses. */
export interface ResourceUse {
  kind: "volume" | "device" | "path" | "network" | "secret" | "config" | "host";
  name: string;
  /** Distinguishes resources with the same name: a device's server, or a host's route paths. */
  detail?: string;
  /** Set for paths only. */
  readOnly?: boolean;
}

interface Mount {
  Type?: string;
  Source?: string;
  ReadOnly?: boolean;
  VolumeOptions?: { DriverConfig?: { Options?: Record<string, string> } };
}

/** The parts of a service spec that reference other resources. */
export interface ResourceReferences {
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

/** Matches templated volume names that expand differently in each stack. */
const PER_SERVICE_TEMPLATE = /\{\{[^}]*\.(Service\.|Task\.(ID|Name))/;
const NODE_NETWORKS = ["host", "bridge", "none"];

/** The resources that these services use. `networks` maps network ids to names. */
export function usesOf(specs: ResourceReferences[], networks: Map<string, string>): ResourceUse[] {
  return specs.flatMap(
    ({ Labels, TaskTemplate: { Networks = [], ContainerSpec: container } }): ResourceUse[] => [
      ...(container.Mounts ?? []).flatMap(usesOfMount),
      ...Networks.map(({ Target }) => networks.get(Target) ?? Target)
        .filter((name) => !NODE_NETWORKS.includes(name))
        .map((name): ResourceUse => ({ kind: "network", name })),
      ...(container.Secrets ?? []).map(
        ({ SecretName: name = "" }): ResourceUse => ({ kind: "secret", name }),
      ),
      ...(container.Configs ?? []).map(
        ({ ConfigName: name = "" }): ResourceUse => ({ kind: "config", name }),
      ),
      ...hostsIn({ ...container.Labels, ...Labels }),
    ],
  );
}

function usesOfMount({
  Type,
  Source: name,
  ReadOnly: readOnly = false,
  VolumeOptions,
}: Mount): ResourceUse[] {
  if (!name) return [];
  if (Type === "bind") return isCommonPath(name) ? [] : [{ kind: "path", name, readOnly }];
  if (Type !== "volume") return [];
  const { device = "", o = "" } = VolumeOptions?.DriverConfig?.Options ?? {};
  const uses: ResourceUse[] = [{ kind: "volume", name }];
  if (device.includes("/"))
    uses.push({ kind: "device", name: device, detail: /addr=[^,]*/.exec(o)?.[0] ?? "" });
  return uses.filter((use) => !PER_SERVICE_TEMPLATE.test(use.name));
}

function hostsIn(labels: Record<string, string>): ResourceUse[] {
  return Object.entries(labels)
    .filter(([label]) => label.startsWith(ROUTE_LABEL) && label.endsWith(".hosts"))
    .flatMap(([label, hosts]) => {
      const detail = labels[label.replace(/hosts$/, "paths")] ?? "/";
      return hosts.split(",").map((host): ResourceUse => ({ kind: "host", name: host.trim(), detail }));
    });
}

/** Loads an environment other than the selected one; undefined if its files cannot be read. */
function loadOther(environment: StackEnvironment, folder: string, raw = false): LoadedStack | undefined {
  try {
    // The shell's variables are meant only for the selected environment.
    return loadEnvironment(
      environment,
      { namesOnly: true, raw },
      { env: { HOME: process.env.HOME }, folder },
    );
  } catch (error) {
    // a checkout need not have the files of other environments
    if (isCreelError(error, "invalid_stack_file") || isCreelError(error, "invalid_parameter"))
      return undefined;
    throw error;
  }
}

/** The volumes and hosts that an environment's files declare. They are reserved even while it is not deployed. */
export function declaredUses(environment: StackEnvironment, folder: string): ResourceUse[] {
  const { volumes = {}, services = {} }: Partial<Model> = loadOther(environment, folder)?.model ?? {};
  return [
    ...Object.entries(volumes).map(
      ([key, { name, external }]): ResourceUse => ({
        kind: "volume",
        name: name ?? (external ? key : `${environment.stack}_${key}`),
      }),
    ),
    ...Object.values(services).flatMap((service) => hostsIn(composeLabels(service))),
  ];
}

/** Loads as much of another environment as this checkout allows, with all profiles. */
export function readOtherEnvironment(other: StackEnvironment, folder: string): LoadedStack | undefined {
  // A checkout for previews may lack the other's env files, and the variables in them.
  const readable = { ...other, envFiles: other.envFiles.filter(existsSync), profiles: ["*"] };
  return loadOther(readable, folder) ?? loadOther(readable, folder, true);
}

/** Describes the resources in both lists, such as "the volume data", except the names in `shared`. */
export function overlap(own: ResourceUse[], other: ResourceUse[], shared: string[]): string[] {
  const isShared = (use: ResourceUse) => shared.includes(use.name);
  const found = own.filter(
    (use) =>
      use.name !== "" && !isShared(use) && other.some((each) => !isShared(each) && overlaps(use, each)),
  );
  return [...new Set(found.map(({ kind, name }) => `the ${kind} ${name}`))];
}
