// What `creel init` finds in a project's folder.

import { existsSync, readFileSync } from "node:fs";
import { delimiter, join, relative, resolve, sep } from "node:path";
import { invalid } from "@creel/shared/errors";
import { ROUTE_LABEL } from "@creel/shared/labels";
import { COMPOSE_FILES } from "../compose/find-files.ts";
import { type LoadedStack, type LoadOptions, loadStack, projectName } from "../compose/load.ts";
import type { Service } from "../compose/model.ts";
import { trackedFiles } from "../compose/paths/git.ts";
import { type Lookup, variablesIn } from "../compose/variables.ts";
import { composeLabels } from "../policy.ts";

/** The label of a service's main route. */
export const HOSTS_LABEL = `${ROUTE_LABEL}hosts`;
/** The variable of the route that `creel init` adds. */
export const HOST_VARIABLE = "SITE_HOST";
/** Ports that speak no plain HTTP: SSH, mail, DNS, TLS, databases, queues. */
const OTHER_PORTS = [22, 25, 53, 443, 1025, 1433, 1883, 3306, 5432, 5672, 6379, 11211, 27017];

const FOR_DOCKERFILE = `services:
  web:
    build: .
    restart: unless-stopped
`;

/** A service that has a route already. */
export interface Site {
  service: string;
  /** As the label is written, with its variables. */
  hosts: string;
}

/** A project's compose files. Paths are from its folder, with slashes. */
export class ProjectFiles {
  readonly folder: string;
  /** The files that do not exist yet, with their text. */
  readonly created = new Map<string, string>();
  readonly production: string[];
  readonly staging: string[];
  /** Production's files, without what services name in them. */
  readonly stack: LoadedStack;
  /** The profiles that `.env` or the shell selects. */
  readonly profiles: string[];
  readonly #tracked: Set<string>;
  /** The variables of routes need no value here: they get theirs from the answers. */
  readonly env: NodeJS.ProcessEnv = { ...process.env, [HOST_VARIABLE]: "host" };

  /** `given`: the files for all environments, in place of those that are found by their names. */
  constructor(folder: string, given: string[] | undefined) {
    this.folder = folder;
    const found = (names: string[]) => names.find((name) => existsSync(join(folder, name)));
    const base = given?.[0] ?? found(COMPOSE_FILES) ?? "compose.yaml";
    if (!given && !found([base])) {
      if (!found(["Dockerfile"])) throw invalid("this directory has no Compose file or Dockerfile");
      this.created.set(base, FOR_DOCKERFILE);
    }
    const variant = (...words: string[]) =>
      found(words.flatMap((word) => COMPOSE_FILES.map((name) => name.replace(".", `.${word}.`))));
    const [production, staging] = [variant("prod", "production"), variant("staging")];
    this.production = given?.map((path) => this.pathOf(path)) ?? [base, production ?? []].flat();
    this.staging = given ? this.production : [base, staging ?? production ?? []].flat();
    this.#tracked = new Set(trackedFiles(folder));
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

  /** Reads a file, also one that does not exist yet. */
  readonly read = (path: string): Buffer => {
    const text = this.created.get(this.pathOf(path));
    return text === undefined ? readFileSync(path) : Buffer.from(text);
  };

  /** The variables of the shell and `.env`. */
  lookupFor(files: string[]): Lookup {
    return this.load(files, { namesOnly: true, raw: true }).lookup;
  }

  /** Whether git lacks the file, and so CI does. */
  readonly isLocal = (path: string): boolean => !this.#tracked.has(this.pathOf(path));

  /** The same path as creel.yaml names it. */
  pathOf(path: string): string {
    return relative(this.folder, resolve(this.folder, path)).split(sep).join("/");
  }

  /** What `creel up` has called the stack so far. Under another name it would not find its volumes. */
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

  /** The service that visitors are most likely meant to reach; undefined if the files do not tell. */
  likelySite(): string | undefined {
    const all = Object.entries(this.stack.model.services);
    const having = (test: (service: Service) => unknown) =>
      all.filter(([, each]) => test(each)).map(([key]) => key);
    const likeliest = [
      this.sites().map(({ service }) => service),
      having(({ ports }) => ports?.some(({ target }) => !OTHER_PORTS.includes(target))),
      having((service) => this.likelyPort(service)),
      having(() => true),
    ].find((keys) => keys.length > 0);
    return likeliest?.length === 1 ? likeliest[0] : likeliest?.find((key) => key === "web" || key === "app");
  }

  /** The port for HTTP that a service publishes or exposes. */
  likelyPort({ ports = [], expose = [], build }: Service): number | undefined {
    const dockerfile = build && resolve(this.folder, build.context ?? ".", build.dockerfile ?? "Dockerfile");
    const text = dockerfile && existsSync(dockerfile) ? readFileSync(dockerfile, "utf8") : "";
    // the last stage is the image
    const exposed = [...text.matchAll(/^[ \t]*EXPOSE[ \t]+(\d+)/gim)].map(([, port = ""]) => port).reverse();
    return [
      ...ports.filter(({ protocol = "tcp" }) => protocol === "tcp").map(({ target }) => target),
      ...[...expose, ...exposed].map((port) => Number.parseInt(port, 10)),
    ].find((port) => port > 0 && !OTHER_PORTS.includes(port));
  }
}
