// Lists the resources that services use, and their owning stacks. Ownership here comes from labels, never from parsing names.

import { isCommonPath } from "../data/mount-kinds.ts";
import { hostPathOf, isNamedVolume } from "../data/volume-mounts.ts";
import { STACK_LABEL } from "../docker/stack.ts";
import type { Node, ServiceSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import type { OwnersView } from "./stack-names.ts";

/** A cluster resource that a service uses. */
export interface Use {
  kind: "volume" | "device" | "path" | "network" | "secret" | "config";
  /** A volume name may contain templates. A device name starts with its server's address. */
  name: string;
  readOnly?: boolean;
  /** The stack declares the resource as its own rather than external. */
  declared?: boolean;
}

/** The resources that a spec uses. The spec may refer to networks by id or by name. */
export function usesOf(view: Pick<OwnersView, "networks">, spec: ServiceSpec): Use[] {
  const { networks, container } = spec.task;
  const networkName = (target: string) =>
    view.networks().find(({ id }) => id === target)?.spec.name ?? target;
  return [
    ...container.mounts.flatMap((mount) => usesOfMount(mount, spec)),
    ...networks.map(({ target }): Use => ({ kind: "network", name: networkName(target) })),
    ...container.secrets.map(({ name }): Use => ({ kind: "secret", name })),
    ...container.configs.map(({ name }): Use => ({ kind: "config", name })),
  ];
}

function usesOfMount(mount: Mount, spec: ServiceSpec): Use[] {
  const { readOnly, source, volumeLabels, volumeOptions } = mount;
  const path = hostPathOf(mount);
  const uses: Use[] =
    path === undefined || isCommonPath(path) ? [] : [{ kind: "path", name: path, readOnly }];
  if (!isNamedVolume(mount)) return uses;
  const name = source.replace(/\{\{ ?\.Service\.Name ?\}\}/g, spec.name);
  const declared = STACK_LABEL in volumeLabels && volumeLabels[STACK_LABEL] === spec.labels[STACK_LABEL];
  uses.push({ kind: "volume", name, readOnly, declared });
  const { device = "", o = "" } = volumeOptions;
  if (path === undefined && device.includes("/"))
    uses.push({ kind: "device", name: `${/addr=([^,]*)/.exec(o)?.[1] ?? ""}${device}`, readOnly });
  return uses;
}

/** The stack in the label of a node's volume. */
export function volumeOwnerOn({ description }: Node, name: string): string | undefined {
  const stacks = description?.volumeFacts?.stacks ?? {};
  return Object.hasOwn(stacks, name) ? stacks[name] : undefined;
}

/** The stacks that own the resource by label. A volume can have several owners, because each node has its own instance. */
export function ownersOf(view: OwnersView, { kind, name }: Use): string[] {
  if (kind === "path" || kind === "device") return [];
  if (kind === "volume") return [...new Set(view.nodes().flatMap((node) => volumeOwnerOn(node, name) ?? []))];
  const owner = view[`${kind}s`]().find(({ spec }) => spec.name === name)?.spec.labels[STACK_LABEL];
  return owner === undefined ? [] : [owner];
}

const MAX_SLOTS = 1_000;

/** Like {@link usesOf}, but expands `{{.Task.Slot}}` for each replica and drops names with other templates. */
export function expandedUsesOf(view: Pick<OwnersView, "networks">, spec: ServiceSpec): Use[] {
  const replicas = spec.mode?.$case === "replicated" ? spec.mode.value.replicas : 1;
  const length = Math.min(Math.max(replicas, 1), MAX_SLOTS);
  return usesOf(view, spec)
    .flatMap((use) => {
      const parts = use.name.split(/\{\{ ?\.Task\.Slot ?\}\}/);
      return parts.length === 1
        ? use
        : Array.from({ length }, (_, i) => ({ ...use, name: parts.join(`${i + 1}`) }));
    })
    .filter(({ name }) => !name.includes("{{"));
}
