// Checks each way in which a project's file reaches an environment or preview, and refuses the private ones.

import { existsSync, statSync } from "node:fs";
import { basename, join, posix, relative, resolve, sep } from "node:path";
import { invalid } from "@creel/shared/errors";
import { IgnorePatterns } from "@creel/shared/text";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Build } from "../../../compose/model.ts";
import type { ResolvedPath } from "../../../compose/paths/resolve.ts";
import type { Context } from "../../../context.ts";
import { filesIn, type Privacy, PrivateFiles, type Way } from "../../../environments/private-files.ts";
import { ENVIRONMENTS_FILE } from "../../../project-files.ts";
import { describeEnvironment } from "../../../stack-environment.ts";
import { readContext } from "../../build/context.ts";
import { mayCopy } from "../../build/copied-paths.ts";
import { type DirectoryContext, filesOf } from "../../build/directory.ts";

type Target = Pick<Context, "environment" | "warn">;

const reasonOf = ({ owner }: Privacy): string => (owner ? `which belongs to ${owner}` : "which git ignores");
const shownIn = (folder: string, path: string): string => relative(folder, path).replaceAll(sep, "/");

/** Throws if a mount, config, secret or env file would carry a private file. `folder` is the working directory. */
export function checkDeployedFiles(
  target: Target,
  stack: LoadedStack,
  mounts: Map<string, ResolvedPath>,
  folder = process.cwd(),
): void {
  const declared: [Way, string[]][] = [
    ["secret", filesIn(stack.model.secrets)],
    ["env file", stack.serviceEnvFiles.filter(existsSync)],
    ["config", filesIn(stack.model.configs).filter(existsSync)],
  ];
  checkFiles(target, stack, mounts, declared, folder);
}

/** The same check for the mounts of `stack run --volume`. */
export function checkMountedFiles(
  target: Target,
  stack: LoadedStack,
  mounts: Map<string, ResolvedPath>,
): void {
  checkFiles(target, stack, mounts, [], process.cwd());
}

function checkFiles(
  { environment, warn }: Target,
  stack: LoadedStack,
  mounts: Map<string, ResolvedPath>,
  declared: [Way, string[]][],
  folder: string,
): void {
  if (!environment) return;
  const files = new PrivateFiles(environment, stack, folder);
  // A node's copy of the project is not read, so only the files that are known by name are checked.
  const mounted = [...mounts].flatMap(([path, { localFiles = [], record, shown }]) =>
    record.NodePath === path && shown.startsWith(".")
      ? [path, join(path, ".env"), ...files.declaredIn(path)].filter(existsSync)
      : localFiles,
  );
  const subject = describeEnvironment(environment);
  const leaks: string[] = [];
  for (const [way, paths] of [...declared, ["mount", mounted] as const])
    for (const path of new Set(paths)) {
      const privacy = files.privacyOf(path, way);
      if (!privacy) continue;
      const shown = `./${shownIn(stack.folder, path)}`;
      const problem = privacy.isCommon
        ? `has the same ${way} as ${privacy.owner}, from ${shown}`
        : `would get ${shown}, ${reasonOf(privacy)}, through a ${way}`;
      const text = `${subject} ${problem}: give each environment its own file, or values with creel env set, or add shared: [${shown}] to ${ENVIRONMENTS_FILE}`;
      if (privacy.isTolerated) warn(`WARNING: ${text}`);
      else leaks.push(text);
    }
  if (leaks.length > 0) throw invalid(leaks.join("\n"));
}

/** Throws if a build would copy a private file from one of its contexts, unless a `!` pattern names it. */
export function checkBuildFiles(
  { environment }: Target,
  stack: LoadedStack,
  { context = stack.folder, dockerfile, dockerfile_inline, additional_contexts = {} }: Build,
  folder = process.cwd(),
): void {
  if (!environment) return;
  const files = new PrivateFiles(environment, stack, folder);
  const main = existsSync(context)
    ? readContext(context, dockerfile && resolve(context, dockerfile), dockerfile_inline)
    : undefined;
  const check = (directory: DirectoryContext, from?: string): void => {
    const leaks = filesOf(directory).flatMap(({ name, stat }) => {
      const privacy = stat.isFile() && files.privacyOf(join(directory.root, name), "build");
      // The Dockerfile of a remote context is unknown.
      const isCopied = privacy && !isNamed(directory, name) && (!main || mayCopy(main.text, name, from));
      return isCopied ? { name, privacy } : [];
    });
    if (leaks.length === 0) return;
    const within = from === undefined ? "" : shownIn(stack.folder, directory.root);
    const listed = leaks.map(({ name, privacy }) => `${posix.join(within, name)}, ${reasonOf(privacy)}`);
    const { name } = leaks[0]!;
    throw invalid(
      `the image would contain ${listed.join(", and ")}: add the line ${name} to ${posix.join(within, ".dockerignore")}, or !${name} to copy it on purpose`,
    );
  };
  if (main) check(main.directory);
  for (const [name, where] of Object.entries(additional_contexts))
    if (existsSync(where) && statSync(where).isDirectory())
      check(readContext(where, undefined, "").directory, name);
}

/** `!app` and `!app/*` include app/.env, but do not show that this was intended. */
function isNamed({ ignore }: DirectoryContext, name: string): boolean {
  return ignore
    .exceptionsFor(name)
    .map((pattern) => basename(pattern))
    .some((last) => /[^*?.]/.test(last) && new IgnorePatterns([last]).excludes(basename(name)));
}
