// Inspects a project directory for `creel init`.

import { existsSync, readFileSync } from "node:fs";
import { delimiter, join, relative, resolve, sep } from "node:path";
import { invalid } from "@creel/shared/errors";
import { ROUTE_LABEL } from "@creel/shared/labels";
import { decodeText } from "@creel/shared/text";
import { type LoadedStack, type LoadOptions, loadStack, projectName } from "../compose/load.ts";
import type { Service } from "../compose/model.ts";
import { trackedFiles } from "../compose/paths/git.ts";
import { type Lookup, variablesIn } from "../compose/variables.ts";
import { composeLabels } from "../policy.ts";
import { COMPOSE_FILES } from "../project-files.ts";

/** The label of a service's main route. */
export const HOSTS_LABEL = `${ROUTE_LABEL}hosts`;
/** The variable of the route that `creel init` adds. */
export const HOST_VARIABLE = "SITE_HOST";
/** SSH, mail, DNS, TLS, databases and queues. */
const NON_HTTP_PORTS = [22, 25, 53, 443, 1025, 1433, 1883, 3306, 5432, 5672, 6379, 11211, 27017];

const DEFAULT_COMPOSE_FILE = `services:
  web:
    build: .
    restart: unless-stopped
`;

/** A service that has a route already. */
export interface Site {
  service: string;
  /** The value of the hosts label, before interpolation. */
  hosts: string;
}

/** A project's compose files. Paths are relative to its directory, with forward slashes. */
export class ProjectFiles {
  readonly folder: string;
  /** The contents of planned files that are not written yet. */
  readonly created = new Map<string, string>();
  readonly production: string[];
  readonly staging: string[];
  /** Production's override file, if it was found by its name and staging has none. */
  readonly productionOnly: string | undefined;
  /** The production stack, loaded without the files that its services reference. */
  readonly stack: LoadedStack;
  /** The profiles that `.env` or the shell selects. */
  readonly profiles: string[];
  /** The files in git. */
  readonly tracked: ReadonlySet<string>;
  /** Route variables get dummy values here; the real ones come from the user's answers. */
  readonly env: NodeJS.ProcessEnv = { ...process.env, [HOST_VARIABLE]: "host" };

  /** `given` (`-f`) lists the files for all environments, and disables detection by name. */
  constructor(folder: string, given: string[] | undefined) {
    this.folder = folder;
    const found = (names: string[]) => names.find((name) => existsSync(join(folder, name)));
    const base = given?.[0] ?? found(COMPOSE_FILES) ?? "compose.yaml";
    if (!given && !found([base])) {
      if (!found(["Dockerfile"])) throw invalid("this directory has no Compose file or Dockerfile");
      this.created.set(base, DEFAULT_COMPOSE_FILE);
    }
    const variant = (...words: string[]) =>
      found(words.flatMap((word) => COMPOSE_FILES.map((name) => name.replace(".", `.${word}.`))));
    const [production, staging] = [variant("prod", "production"), variant("staging")];
    this.production = given?.map((path) => this.pathOf(path)) ?? [base, production ?? []].flat();
    this.staging = given ? this.production : [base, staging ?? production ?? []].flat();
    this.productionOnly = given || staging ? undefined : production;
    this.tracked = new Set(trackedFiles(folder));
    const lookup = this.lookupFor(this.production);
    this.profiles = lookup("COMPOSE_PROFILES")?.match(/[^,\s]+/g) ?? [];
    const chosen = lookup("COMPOSE_FILE");
    const paths = chosen
      ?.split(lookup("COMPOSE_PATH_SEPARATOR") || delimiter)
      .map((path) => this.pathOf(path));
    if (!given && chosen && paths?.join() !== this.production.join())
      throw invalid(
        `COMPOSE_FILE selects ${chosen}, but environments ignore that variable: specify their files with -f`,
      );
    for (const { hosts } of [this.production, this.staging].flatMap((files) => this.sites(files)))
      for (const { Name } of variablesIn(hosts)) this.env[Name] = lookup(Name) || "host";
    this.stack = this.load(this.production, { namesOnly: true });
  }

  /** Reads files as `creel up` does without an environment, with the services of all profiles. */
  load(files: string[], o: LoadOptions): LoadedStack {
    return loadStack(
      files,
      { read: this.read, env: this.env, folder: this.folder },
      { profiles: ["*"], ...o },
    );
  }

  /** Reads a planned or existing file. */
  readonly read = (path: string): Buffer => {
    const text = this.created.get(this.pathOf(path));
    return text === undefined ? readFileSync(path) : Buffer.from(text);
  };

  /** The variables of the shell and `.env`. */
  lookupFor(files: string[]): Lookup {
    return this.load(files, { namesOnly: true, raw: true }).lookup;
  }

  /** Whether the file is untracked by git, and therefore missing in CI. */
  readonly isLocal = (path: string): boolean => !this.tracked.has(this.pathOf(path));

  /** Converts a path to the project-relative form that creel.yaml uses. */
  pathOf(path: string): string {
    return relative(this.folder, resolve(this.folder, path)).split(sep).join("/");
  }

  /** The stack name that `creel up` has used so far. Under another name, the stack would not find its volumes. */
  get name(): string {
    return process.env.COMPOSE_PROJECT_NAME || this.stack.nameInEnvFile || projectName(this.stack);
  }

  /** The services with a main route. */
  sites(files = this.production): Site[] {
    const { services } = this.load(files, { namesOnly: true, raw: true }).model;
    return Object.entries(services).flatMap(([service, { labels, deploy }]) => {
      const hosts = composeLabels({ labels, deploy })[HOSTS_LABEL];
      return hosts === undefined ? [] : { service, hosts };
    });
  }

  /** Guesses the service that serves the site; undefined if it is ambiguous. */
  likelySite(): string | undefined {
    const all = Object.entries(this.stack.model.services);
    const servicesWhere = (test: (service: Service) => unknown) =>
      all.filter(([, each]) => test(each)).map(([key]) => key);
    const likeliest = [
      this.sites().map(({ service }) => service),
      servicesWhere(({ ports }) => ports?.some(({ target }) => !NON_HTTP_PORTS.includes(target))),
      servicesWhere((service) => this.likelyPort(service)),
      servicesWhere(() => true),
    ].find((keys) => keys.length > 0);
    return likeliest?.length === 1 ? likeliest[0] : likeliest?.find((key) => key === "web" || key === "app");
  }

  /** The port for HTTP that a service publishes or exposes. */
  likelyPort({ ports = [], expose = [], build }: Service): number | undefined {
    const dockerfile = build && resolve(this.folder, build.context ?? ".", build.dockerfile ?? "Dockerfile");
    const text = dockerfile && existsSync(dockerfile) ? decodeText(readFileSync(dockerfile)) : "";
    // Prefer later EXPOSE lines, because the last stage produces the image.
    const exposed = [...text.matchAll(/^[ \t]*EXPOSE[ \t]+(\d+)/gim)].map(([, port = ""]) => port).reverse();
    return [
      ...ports.filter(({ protocol = "tcp" }) => protocol === "tcp").map(({ target }) => target),
      ...[...expose, ...exposed].map((port) => Number.parseInt(port, 10)),
    ].find((port) => port > 0 && !NON_HTTP_PORTS.includes(port));
  }
}
