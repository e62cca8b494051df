import { invalid } from "@creel/shared/errors";
import { withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { differences } from "./canonical.ts";
import type { FileReference, FileSpec, NetworkSpec, StackServiceSpec, StackSpecs } from "./convert/specs.ts";
import { IMAGE } from "./convert/specs.ts";
import { withPortsInOrder } from "./ports-in-order.ts";

/** An existing service. */
export interface CurrentService {
  ID: string;
  Version: { Index: number };
  UpdatedAt?: string;
  Spec: StackServiceSpec;
}
/** An existing secret or config; the API never returns a secret's data. */
export interface CurrentFile {
  ID: string;
  Version: { Index: number };
  Spec: FileSpec;
}

/** Existing objects: the stack's services, and all networks, secrets and configs of the cluster. */
export interface StackObjects {
  services: CurrentService[];
  networks: { Id: string; Name: string; Scope: string }[];
  secrets: CurrentFile[];
  configs: CurrentFile[];
}

/** One step to bring the cluster to the state that the files describe. */
export type Change =
  | { action: "create"; kind: "network"; name: string; spec: NetworkSpec }
  | { action: "create"; kind: "secret" | "config"; name: string; spec: FileSpec }
  | { action: "update"; kind: "secret" | "config"; name: string; spec: FileSpec; current: CurrentFile }
  | {
      /** Sends a secret again: only the cluster can tell whether its data differs. */
      action: "compare";
      kind: "secret";
      name: string;
      spec: FileSpec;
      current: CurrentFile;
    }
  | { action: "create"; kind: "service"; name: string; spec: StackServiceSpec }
  | {
      action: "update";
      kind: "service";
      name: string;
      spec: StackServiceSpec;
      current: CurrentService;
      /** The fields of its spec that change. */
      fields: string[];
    }
  | { action: "remove"; kind: "service"; name: string; current: CurrentService };

/**
 * The changes that bring the cluster to the state `wanted`, in order. Throws if an external object is missing, or a
 * change is not possible. References to secrets and configs have the ids of existing ones; {@link withIds} adds those
 * that are created. `spared`: the names of services that `prune` leaves.
 */
export function stackChanges(
  wanted: StackSpecs,
  current: StackObjects,
  o: { prune?: boolean; spared?: string[] } = {},
): Change[] {
  checkExternal(wanted, current);
  const services = new Map(current.services.map((service) => [service.Spec.Name, service]));
  const names = new Set([...wanted.services.map(({ Name }) => Name), ...(o.spared ?? [])]);
  const networks = new Set(current.networks.map(({ Name }) => Name));
  return [
    ...(o.prune ? current.services.filter(({ Spec }) => !names.has(Spec.Name)) : []).map(
      (service): Change => ({ action: "remove", kind: "service", name: service.Spec.Name, current: service }),
    ),
    ...wanted.networks
      .filter(({ Name }) => !networks.has(Name))
      .map((spec): Change => ({ action: "create", kind: "network", name: spec.Name, spec })),
    ...wanted.secrets.flatMap((spec) => fileChange("secret", spec, current.secrets)),
    ...wanted.configs.flatMap((spec) => fileChange("config", spec, current.configs)),
    ...withPortsInOrder(
      wanted.services.flatMap((spec) => serviceChange(spec, services.get(spec.Name), current)),
      current.services,
    ),
  ];
}

/** Throws if an external object is missing. `only`: the names of the services that are deployed; what only others use may be. */
export function checkExternal(
  { external, services }: StackSpecs,
  current: StackObjects,
  only?: string[],
): void {
  const needed = (names: string[]) =>
    names.filter((name) => {
      const users = services.filter(
        ({
          TaskTemplate: {
            Networks,
            ContainerSpec: { Secrets = [], Configs = [] },
          },
        }) =>
          Networks.some(({ Target }) => Target === name) ||
          [...Secrets, ...Configs].some((use) => (use.SecretName ?? use.ConfigName) === name),
      );
      return !only || users.length === 0 || users.some(({ Name }) => only.includes(Name));
    });
  const missing = (kind: string, name: string) =>
    invalid(`${kind} "${name}" is declared as external, but could not be found: create it before the stack`);
  for (const name of needed(external.networks)) {
    if (["host", "bridge", "none"].includes(name)) continue;
    const found = current.networks.filter((network) => network.Name === name);
    if (found.length === 0) throw missing("network", name);
    if (!found.some(({ Scope }) => Scope === "swarm"))
      throw invalid(
        `network "${name}" is declared as external, but it exists on this node only: create it with --driver overlay`,
      );
  }
  for (const [kind, plural] of [
    ["secret", "secrets"],
    ["config", "configs"],
  ] as const)
    for (const name of needed(external[plural]))
      if (!current[plural].some(({ Spec }) => Spec.Name === name)) throw missing(kind, name);
}

function fileChange(kind: "secret" | "config", spec: FileSpec, all: CurrentFile[]): Change[] {
  const current = all.find(({ Spec }) => Spec.Name === spec.Name);
  if (current === undefined) return [{ action: "create", kind, name: spec.Name, spec }];
  const sameLabels = differences(spec.Labels, current.Spec.Labels ?? {}).length === 0;
  const sameData = kind === "secret" || current.Spec.Data === spec.Data;
  if (!sameLabels || !sameData) return [{ action: "update", kind, name: spec.Name, spec, current }];
  // the API never returns a secret's data, so that it cannot be compared here
  return kind === "secret" ? [{ action: "compare", kind, name: spec.Name, spec, current }] : [];
}

function serviceChange(
  wanted: StackServiceSpec,
  current: CurrentService | undefined,
  objects: StackObjects,
): Extract<Change, { kind: "service"; action: "create" | "update" }>[] {
  const spec = withIds(wanted, objects);
  if (current === undefined) return [{ action: "create", kind: "service", name: spec.Name, spec }];
  const { ForceUpdate = 0, ContainerSpec: now, Placement: placement } = current.Spec.TaskTemplate;
  const { Image } = spec.TaskTemplate.ContainerSpec;
  // A tag that was not resolved keeps its digest. Docker's client has added the platforms of the image.
  const sameImage =
    now.Image === Image ||
    (!Image.includes("@") &&
      withDefaultTag(withoutDigest(now.Image)) === Image &&
      current.Spec.Labels?.[IMAGE] === spec.Labels[IMAGE]);
  const platforms = sameImage && !spec.TaskTemplate.Placement?.Platforms ? placement?.Platforms : undefined;
  const target: StackServiceSpec = {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ForceUpdate,
      ContainerSpec: { ...spec.TaskTemplate.ContainerSpec, Image: sameImage ? now.Image : Image },
      ...(platforms && { Placement: { ...spec.TaskTemplate.Placement, Platforms: platforms } }),
    },
  };
  const names = new Map(objects.networks.map(({ Id, Name }) => [Id, Name]));
  const fields = differences(withNetworkNames(target, names), withNetworkNames(current.Spec, names));
  if (fields.length === 0) return [];
  return [{ action: "update", kind: "service", name: spec.Name, spec: target, current, fields }];
}

/** Replaces network ids by names, sorted. */
function withNetworkNames(spec: StackServiceSpec, names: ReadonlyMap<string, string>): StackServiceSpec {
  const networks = (spec.TaskTemplate.Networks ?? []).map((use) => ({
    ...use,
    Target: names.get(use.Target) ?? use.Target,
  }));
  networks.sort((a, b) => (a.Target < b.Target ? -1 : 1));
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks: networks } };
}

/** Adds the ids of existing secrets and configs to a spec's references. */
export function withIds(
  spec: StackServiceSpec,
  { secrets, configs }: Pick<StackObjects, "secrets" | "configs">,
): StackServiceSpec {
  const idIn = (all: CurrentFile[], name: string | undefined) =>
    all.find(({ Spec }) => Spec.Name === name)?.ID;
  const fill = (use: FileReference): FileReference => {
    const secret = idIn(secrets, use.SecretName);
    const config = idIn(configs, use.ConfigName);
    return { ...use, ...(secret && { SecretID: secret }), ...(config && { ConfigID: config }) };
  };
  const container = { ...spec.TaskTemplate.ContainerSpec };
  if (container.Secrets) container.Secrets = container.Secrets.map(fill);
  if (container.Configs) container.Configs = container.Configs.map(fill);
  const credential = container.Privileges?.CredentialSpec;
  if (credential?.Config) {
    const Config = idIn(configs, credential.Config) ?? credential.Config;
    container.Privileges = { CredentialSpec: { ...credential, Config } };
  }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: container } };
}

/** Removes references to secrets and configs that have no id yet. */
export function withoutMissingIds(spec: StackServiceSpec): StackServiceSpec {
  const container = { ...spec.TaskTemplate.ContainerSpec };
  if (container.Secrets)
    container.Secrets = container.Secrets.filter(({ SecretID }) => SecretID !== undefined);
  if (container.Configs)
    container.Configs = container.Configs.filter(({ ConfigID }) => ConfigID !== undefined);
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: container } };
}
