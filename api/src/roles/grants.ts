// A deployer's grants, and the hints with which errors name a missing grant.
import { Grants } from "@creel/shared/gen/cluster/v1/users.ts";
import { directoryOf } from "@creel/shared/kinds/users";
import type { ClusterView } from "../backend/backend.ts";
import { createdGrants, isBelow } from "./created-paths.ts";

/** A deployer's current grants. Changes take effect without reconnecting. */
export class DeployerGrants {
  readonly #user: string;
  readonly #grants: Grants;
  readonly #created: () => string[];

  constructor(user: string, view: ClusterView, hasStack: (stack: string) => boolean) {
    this.#user = user;
    this.#grants =
      directoryOf(view)?.users.find(({ name }) => name === user)?.grants ?? Grants.fromPartial({});
    let created: string[] | undefined;
    this.#created = () => (created ??= createdGrants(view, hasStack, this.#grants.paths));
  }

  image(repository: string): boolean {
    return matchesImage(this.#grants.images, repository);
  }

  /** Only the exact path matches: anyone with write access could put a symlink to any target below it. */
  path(source: string, readOnly: boolean): boolean {
    const path = source.replace(/(?<=.)\/$/, "");
    const paths = [...this.#grants.paths, ...this.#created()];
    return (!path.endsWith(":ro") && paths.includes(path)) || (readOnly && paths.includes(`${path}:ro`));
  }

  capability(name: string): boolean {
    return this.#grants.capabilities.includes(capabilityName(name));
  }

  hostname(host: string): boolean {
    return matchesHost(this.#grants.hostnames, host);
  }

  volume(name: string, readOnly: boolean): boolean {
    const { volumes } = this.#grants;
    return (!name.endsWith(":ro") && volumes.includes(name)) || (readOnly && volumes.includes(`${name}:ro`));
  }

  /** Like {@link hint}, but does not suggest a grant that the user could turn into any other path. */
  pathHint(source: string, readOnly: boolean): string {
    const outer = this.#created().find((path) => isBelow(path, source));
    return outer
      ? ` (it could be a link, because the stack writes to ${outer}: mount that directory instead)`
      : this.hint("path", readOnly ? `${source}:ro` : source);
  }

  /** A hint to append to the name of the denied resource. */
  hint(option: "stack" | "image" | "path" | "capability" | "hostname" | "volume", value: string): string {
    return ` (needs: creel user grant ${this.#user} --${option} ${value})`;
  }
}

/** Whether one of the granted images is this repository, or a pattern for it. */
export function matchesImage(granted: readonly string[], repository: string): boolean {
  return granted.some((given) =>
    given.endsWith("*") ? repository.startsWith(given.slice(0, -1)) : given === repository,
  );
}

/** Normalizes a capability name to the form that grants use. */
export function capabilityName(name: string): string {
  return name.toUpperCase().replace(/^CAP_/, "");
}

/** Whether one of the granted host names is this one, or a wildcard that covers it. */
export function matchesHost(granted: readonly string[], host: string): boolean {
  return granted.some((given) => given === host || (given.startsWith("*.") && host.endsWith(given.slice(1))));
}
