// Decides which of a project's files an environment or preview must not get.

import { existsSync, realpathSync } from "node:fs";
import { basename, dirname, isAbsolute, relative, sep } from "node:path";
import type { LoadedStack } from "../compose/load.ts";
import type { FileObject } from "../compose/model.ts";
import { ignoredFiles, isTracked } from "../compose/paths/git.ts";
import { pathWithin } from "../compose/paths/local.ts";
import { boundPaths } from "../compose/paths/mounted.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import { findEnvironments } from "./file.ts";
import { readOtherEnvironment } from "./overlap.ts";

const ENV_FILE = /(^|\/)\.env\.[^/]+$|\.env$/;
/** Installed packages bring env files of their own. */
const IN_PACKAGE = /(^|\/)(node_modules|vendor|site-packages)\//;
const FOR_TESTS = /^(staging|stage|test|testing|dev|development|qa)\b/i;
const PRODUCTION = /\b(prod|production|live)\b/i;

/** How a file reaches an environment. */
export type Way = "build" | "mount" | "config" | "secret" | "env file";

/** Why a file is private. */
export interface Privacy {
  /** The environment that declares it; undefined for a git-ignored env file. */
  owner?: string;
  /** Both environments declare it, usually in a common compose file. */
  isCommon?: boolean;
  /** It only causes a warning. */
  isTolerated?: boolean;
}

/** The files that an environment's configuration names, with symlinks resolved. */
interface NamedFiles {
  environment: StackEnvironment;
  secrets: string[];
  /** Its secrets and env files. */
  declared: string[];
  /** Also its configs and mounts. */
  named: string[];
}

export const filesIn = (objects: Record<string, FileObject> = {}): string[] =>
  Object.values(objects).flatMap(({ file }) => file ?? []);

const real = (path: string): string => (existsSync(path) ? realpathSync(path) : path);

function namedFiles(environment: StackEnvironment, stack: LoadedStack | undefined): NamedFiles {
  const secrets = filesIn(stack?.model.secrets).map(real);
  const declared = [...secrets, ...[...environment.envFiles, ...(stack?.serviceEnvFiles ?? [])].map(real)];
  const used = stack ? [...filesIn(stack.model.configs), ...boundPaths(stack).keys()] : [];
  return { environment, secrets, declared, named: [...declared, ...used.map(real)] };
}

/** Private are git-ignored env files, and the uncommitted files that another environment declares as env file or secret. */
export class PrivateFiles {
  readonly #own: NamedFiles;
  readonly #others: NamedFiles[];
  readonly #folder: string;

  constructor(environment: StackEnvironment, stack: LoadedStack, folder: string) {
    this.#own = namedFiles(environment, stack);
    this.#folder = stack.folder;
    this.#others = [...(findEnvironments(folder)?.values() ?? [])]
      .filter(({ name }) => environment.preview || name !== environment.name)
      .map((other) => namedFiles(other, readOtherEnvironment(other, folder)));
  }

  /** The files in a directory that other environments declare. */
  declaredIn(directory: string): string[] {
    const root = real(directory);
    return this.#others.flatMap(({ declared }) => declared.filter((path) => pathWithin(root, path)));
  }

  /** Undefined if the environment may get the file. The paths of a build must have no symlinks. */
  privacyOf(path: string, way: Way): Privacy | undefined {
    const file = way === "build" ? path : real(path);
    const found = [this.#asDeclared(file, way), this.#asIgnored(path, file, way)].filter((each) => !!each);
    if (found.length === 0 || this.#isShared(this.#own.environment, file)) return undefined;
    return found.find(({ isTolerated }) => !isTolerated) ?? found[0];
  }

  #asDeclared(file: string, way: Way): Privacy | undefined {
    const { environment, declared } = this.#own;
    const owners = this.#others.filter(
      (other) => other.declared.includes(file) && !this.#isShared(other.environment, file),
    );
    if (owners.length === 0) return undefined;
    const isCommon = way === "secret" || way === "env file";
    if (isTracked(file)) {
      // Anyone may read a committed file, but as a secret it would make the copy's signatures valid in production.
      if (way !== "secret" || !owners.some(({ secrets }) => secrets.includes(file))) return undefined;
    } else if (environment.envFiles.map(real).includes(file)) return undefined;
    const names = owners.map((other) => other.environment.name);
    if (isCommon) {
      const production = names.find((name) => !FOR_TESTS.test(name));
      return { owner: production ?? names[0]!, isCommon, isTolerated: !(environment.preview && production) };
    }
    if (declared.includes(file)) return undefined;
    const owner = owners.find((other) => this.#isCopy(environment) || !this.#isCopy(other.environment));
    return owner && { owner: owner.environment.name };
  }

  #asIgnored(path: string, file: string, way: Way): Privacy | undefined {
    if (!ENV_FILE.test(basename(path)) || way === "env file") return undefined;
    if (IN_PACKAGE.test(relative(this.#folder, path).replaceAll(sep, "/"))) return undefined;
    // An image may be promoted or pushed, so it gets no such file of any environment.
    if (way !== "build" && this.#isOwn(path, file)) return undefined;
    // The file's own directory may be a submodule.
    return existsSync(path) && ignoredFiles(dirname(path), [basename(path)]).length > 0 ? {} : undefined;
  }

  /** Production owns the project's env files. A copy owns those that it lists, or that it alone names, except `.env`. */
  #isOwn(path: string, file: string): boolean {
    const { environment, named } = this.#own;
    if (!this.#isCopy(environment) || environment.envFiles.map(real).includes(file)) return true;
    const isAlone = this.#others.every(
      (other) => this.#isCopy(other.environment) || !other.named.includes(file),
    );
    return basename(path) !== ".env" && named.includes(file) && isAlone;
  }

  /** Any other environment may be production. */
  #isCopy({ name, preview }: StackEnvironment): boolean {
    if (preview || FOR_TESTS.test(name)) return true;
    const all = [this.#own, ...this.#others].map(({ environment }) => environment);
    return !PRODUCTION.test(name) && all.some((each) => !each.preview && PRODUCTION.test(each.name));
  }

  #isShared({ shared }: StackEnvironment, file: string): boolean {
    return shared.some((each) => isAbsolute(each) && pathWithin(real(each), file) !== undefined);
  }
}
