// What an admin has granted to a deployer, and how refusals name a grant that is missing.
import { Grants } from "@creel/shared/gen/cluster/v1/users.ts";
import { directoryOf } from "@creel/shared/kinds/users";
import type { ClusterView } from "../backend.ts";

/** A deployer's grants as they are now: a change needs no new connection. */
export class Granted {
  readonly #user: string;
  readonly #grants: Grants;

  constructor(user: string, view: ClusterView) {
    this.#user = user;
    this.#grants =
      directoryOf(view)?.users.find(({ name }) => name === user)?.grants ?? Grants.fromPartial({});
  }

  image(repository: string): boolean {
    return this.#grants.images.some((given) =>
      given.endsWith("*") ? repository.startsWith(given.slice(0, -1)) : given === repository,
    );
  }

  /** Only the very path: below it, whoever can write there could lay a link to anywhere. */
  path(source: string, readOnly: boolean): boolean {
    const path = source.replace(/(?<=.)\/$/, "");
    const { paths } = this.#grants;
    return (!path.endsWith(":ro") && paths.includes(path)) || (readOnly && paths.includes(`${path}:ro`));
  }

  capability(name: string): boolean {
    return this.#grants.capabilities.includes(capabilityName(name));
  }

  hostname(host: string): boolean {
    return matchesHost(this.#grants.hostnames, host);
  }

  volume(name: string): boolean {
    return this.#grants.volumes.includes(name);
  }

  /** To follow the name of what is refused. */
  hint(option: "stack" | "image" | "path" | "capability" | "hostname" | "volume", value: string): string {
    return ` (needs: creel user grant ${this.#user} --${option} ${value})`;
  }
}

/** A capability as grants have it. */
export function capabilityName(name: string): string {
  return name.toUpperCase().replace(/^CAP_/, "");
}

/** Whether one of the granted host names is this one, or a wildcard above it. */
export function matchesHost(granted: readonly string[], host: string): boolean {
  return granted.some((given) => given === host || (given.startsWith("*.") && host.endsWith(given.slice(1))));
}
