// Loads a project from the files, env files and profiles that Compose started it with.

import { existsSync } from "node:fs";
import { basename, dirname, posix, relative, resolve, sep } from "node:path";
import type { DockerFiles } from "@creel/shared/api/docker";
import { invalid } from "@creel/shared/errors";
import { findFiles } from "../../../compose/find-files.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import { normalizeStackName } from "../../../compose/project.ts";
import type { Context } from "../../../context.ts";
import { throwIfEnvironmentsDefined } from "../../../environments/load.ts";
import { readFileOrStdin } from "../../../options/files.ts";
import { loadWithEnv } from "../env-values.ts";
import { type FileOptions, uncheckedProjectOf } from "../files.ts";
import type { MigrationOptions } from "./options.ts";

const DEFAULT_FILE = /^(docker-)?compose(\.override)?\.ya?ml$/;

type Options = FileOptions & MigrationOptions;
type Fetch = (path?: string) => Promise<DockerFiles>;

/**
 * Command-line options take precedence over Compose's container labels. Files that are missing locally are read from the node.
 */
export async function loadAsStarted(context: Context, o: Options): Promise<LoadedStack> {
  if (context.environment) return await loadWithEnv(context, o, {});
  if (!o.file && !o.filesOnNode) throwIfEnvironmentsDefined(o.projectDirectory);
  const name = await defaultName(context, o);
  const fetch: Fetch = (Path) =>
    context.client.call("POST /creel/stacks/:name/docker/files", {
      params: { name },
      body: { Project: o.dockerProject, Node: o.dockerNode, Path },
    });
  const started = await fetch();
  if (started.ComposeFiles.length === 0) {
    if (o.filesOnNode) throw invalid(`Docker's containers do not name the compose files of project ${name}`);
    return await loadWithEnv(context, o, {});
  }

  const files = new ProjectFiles(fetch, started, o);
  const options: FileOptions = {
    ...o,
    file: o.file ?? (await files.find(context, started.ComposeFiles)),
    envFile: o.envFile ?? (await files.find(context, started.EnvFiles)),
    machine: { read: files.read, ...(o.filesOnNode && { env: {} }) },
  };
  const folder = options.file && { folder: files.folder };
  const stack = await files.loadWithDownloads(context, async (quiet) => {
    const first = await loadWithEnv(quiet, options, { ...folder });
    const enabled = o.profile ? [] : first.inactive.filter((key) => started.Running.includes(key));
    if (enabled.length === 0) return first;
    const services = [...Object.keys(first.model.services), ...enabled];
    return await loadWithEnv(quiet, options, { ...folder, services });
  });
  const flags = flagsFor(options, files.folder);
  if (flags) context.warn(`For later deployments of ${name}, use creel up ${flags}`);
  return stack;
}

function defaultName(context: Context, o: Options): Promise<string> {
  // The directory may have only non-default file names. Any other error is reported when the stack is loaded.
  return uncheckedProjectOf({ ...context, warn: () => {} }, o).catch(
    () => normalizeStackName(basename(resolve(o.projectDirectory ?? "."))) || "default",
  );
}

function defaultFiles({ projectDirectory }: FileOptions): string[] {
  try {
    return findFiles({ projectDirectory }, { env: process.env, folder: process.cwd() }).paths;
  } catch {
    // No default compose file exists.
    return [];
  }
}

/** The flags that a later `creel up` needs in order to read the same files. */
function flagsFor(o: Options, folder: string): string {
  const { file = [], envFile = [] } = o;
  const isDefaultEnv = envFile.every((path) => resolve(path) === resolve(folder, ".env"));
  const areDefaultFiles = o.filesOnNode
    ? file.every((path) => DEFAULT_FILE.test(relative(folder, path)))
    : file.join() === defaultFiles(o).join();
  return [
    ...(areDefaultFiles ? [] : file.map((path) => `-f ${path}`)),
    ...(isDefaultEnv ? [] : envFile.map((path) => `--env-file ${path}`)),
  ].join(" ");
}

/** The project directory on this machine. Compose may have been run from a parent of it, with `-f deploy/compose.yaml`. */
function localFolder({ Folder, ComposeFiles: [first = ""] }: DockerFiles, o: Options): string {
  if (o.filesOnNode) return resolve(Folder);
  if (o.projectDirectory !== undefined) return resolve(o.projectDirectory);
  if (o.file?.[0]) return dirname(resolve(o.file[0]));
  const parts = Folder.split("/").slice(1);
  const candidates = [...parts.map((_, i) => resolve(parts.slice(i).join("/"))), resolve()];
  const found = candidates.find((each) => existsSync(resolve(each, posix.relative(Folder, first))));
  return found ?? resolve(dirname(defaultFiles(o)[0] ?? ""));
}

/** Reads a project's files by local path, falling back to the node's copy of the project. */
class ProjectFiles {
  readonly folder: string;
  readonly #nodeFolder: string;
  readonly #fetch: Fetch;
  readonly #usesLocal: boolean;
  /** An undefined value means that the file is missing on the node too. */
  readonly #fetched = new Map<string, Buffer | undefined>();
  readonly #missing = new Set<string>();

  constructor(fetch: Fetch, started: DockerFiles, o: Options) {
    this.folder = localFolder(started, o);
    this.#nodeFolder = started.Folder;
    this.#fetch = fetch;
    this.#usesLocal = !o.filesOnNode;
  }

  readonly read = (path: string): Buffer => {
    if (path === "-" || this.#isLocal(path)) return readFileOrStdin(path);
    const data = this.#fetched.get(path);
    if (data) return data;
    if (!this.#fetched.has(path)) this.#missing.add(path);
    throw Object.assign(new Error("no such file or directory"), { code: "ENOENT" });
  };

  /** Maps paths on the node to paths for the command line. Returns undefined unless all files are readable. */
  async find({ warn }: Context, nodePaths: string[]): Promise<string[] | undefined> {
    const paths = nodePaths.map((path) => resolve(this.folder, posix.relative(this.#nodeFolder, path)));
    for (const [i, path] of paths.entries()) {
      if (this.#isLocal(path) || (await this.#download(path, nodePaths[i]))) continue;
      const text = `Compose started the project with ${nodePaths[i]}, which no longer exists`;
      if (!this.#usesLocal) throw invalid(text);
      warn(`WARNING: ${text}`);
      return undefined;
    }
    if (paths.length === 0) return undefined;
    return this.#usesLocal ? paths.map((path) => relative(".", path)) : paths;
  }

  /**
   * Runs `load`, downloads the files it could not find, and repeats until no new file arrives. Downloading on demand is not
   * possible, because the loader reads synchronously.
   */
  async loadWithDownloads<T>(context: Context, load: (context: Context) => Promise<T>): Promise<T> {
    const warnings = new Set<string>();
    const result = load({ ...context, warn: (line) => void warnings.add(line) });
    await Promise.allSettled([result]);
    let hasMore = false;
    for (const path of this.#missing) if (await this.#download(path)) hasMore = true;
    if (hasMore) return await this.loadWithDownloads(context, load);
    for (const line of warnings) context.warn(line);
    const downloaded = [...this.#fetched].flatMap(([path, data]) => (data ? relative(".", path) : []));
    if (this.#usesLocal && downloaded.length > 0)
      context.warn(
        `WARNING: using the server's ${downloaded.join(", ")}. For later deployments, copy from ${this.#nodeFolder} to this machine`,
      );
    return await result;
  }

  #isLocal(path: string): boolean {
    return this.#usesLocal && existsSync(path);
  }

  async #download(
    path: string,
    nodePath: string = posix.join(this.#nodeFolder, relative(this.folder, path).split(sep).join("/")),
  ): Promise<boolean> {
    const data = (await this.#fetch(nodePath)).Content;
    this.#missing.delete(path);
    this.#fetched.set(path, data === undefined ? undefined : Buffer.from(data, "base64"));
    return data !== undefined;
  }
}
