// Analyzes the environments' images for the CI workflow. Files are read without interpolation, as variables may not be set yet.
import { readFileSync } from "node:fs";
import { relative, resolve } from "node:path";
import { isCreelError } from "@creel/shared/errors";
import { withoutTag } from "@creel/shared/image-reference";
import { loadStack } from "../compose/load.ts";
import type { Service } from "../compose/model.ts";
import { variablesIn } from "../compose/variables.ts";
import { differingPaths } from "../differences.ts";
import { buildSettings } from "../environments/build-differences.ts";
import type { StackEnvironment } from "../stack-environment.ts";

export class ProjectImages {
  readonly #folder: string;
  readonly #created: ReadonlyMap<string, string>;

  /** `created` holds the planned, unwritten files, by relative path. */
  constructor(folder: string, created: ReadonlyMap<string, string>) {
    this.#folder = folder;
    this.#created = created;
  }

  /** The names of built images for which a deployer may need a grant. */
  toGrant(environment: StackEnvironment): string[] {
    return Object.values(this.#servicesOf(environment) ?? {})
      .flatMap(({ build, image }) => (build ? [image ?? [], build.tags ?? []].flat() : []))
      .map((image) => withoutTag(image.replace(/\$\{[^}]*\}/g, "$")))
      .filter((name) => /^[\w.:/-]+$/.test(name) && !name.startsWith(`${environment.stack}_`));
  }

  /** The keys that may differ between staging and production, and so rule out promoting staging's images. */
  differences(staging: StackEnvironment, production: StackEnvironment): string[] {
    const [from, to] = [this.#servicesOf(staging), this.#servicesOf(production)];
    if (!from || !to) return ["files that cannot be read locally"];
    return Object.entries(to).flatMap(([key, service]) => {
      const compare = (other: Service): string[] =>
        differingPaths(settingsOf(other, staging), settingsOf(service, production), key);
      const stagingService = from[key];
      if (stagingService) return compare(stagingService);
      return !service.build || Object.values(from).some((other) => compare(other).length === 0)
        ? []
        : `${key}.build`;
    });
  }

  #servicesOf({ files, profiles }: StackEnvironment): Record<string, Service> | undefined {
    const folder = this.#folder;
    const read = (path: string): Buffer => {
      const text = this.#created.get(relative(folder, resolve(folder, path)));
      return text === undefined ? readFileSync(path) : Buffer.from(text);
    };
    try {
      const env = { HOME: process.env.HOME };
      return loadStack(files, { read, folder, env }, { raw: true, namesOnly: true, envFiles: [], profiles })
        .model.services;
    } catch (error) {
      if (!isCreelError(error, "invalid_stack_file")) throw error;
      return undefined;
    }
  }
}

/**
 * A service's image settings for comparison, with the values of variables appended to each string. A variable that creel.yaml
 * does not set is assumed to differ between environments.
 */
function settingsOf(service: Service, { name, variables }: StackEnvironment): unknown {
  const settings = service.build
    ? buildSettings(service, (argument) => `$${argument}`)
    : { image: service.image };
  return JSON.parse(JSON.stringify(settings), (_, value: unknown) =>
    typeof value === "string"
      ? [value, ...[...variablesIn(value)].map(({ Name }) => variables[Name] ?? name)].join("\0")
      : value,
  );
}
