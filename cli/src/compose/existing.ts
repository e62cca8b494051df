import { invalid } from "@creel/shared/errors";
import {
  type FileReference,
  type FileSpec,
  type StackServiceSpec,
  type StackSpecs,
  usesSecretOrConfig,
} from "./convert/specs.ts";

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

/**
 * Throws if an external object is missing. With `only` (the deployed services), objects that only other services use are not
 * checked.
 */
export function checkExternal(
  { external, services }: StackSpecs,
  current: StackObjects,
  only?: string[],
): void {
  const needed = (names: string[]) =>
    names.filter((name) => {
      const users = services.filter(
        (spec) =>
          spec.TaskTemplate.Networks.some(({ Target }) => Target === name) || usesSecretOrConfig(spec, name),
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
    container.Privileges = { ...container.Privileges, CredentialSpec: { ...credential, Config } };
  }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: container } };
}
