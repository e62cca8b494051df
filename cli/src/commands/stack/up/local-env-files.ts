// Keeps a developer's own env files out of the images of environments and previews.

import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { invalid } from "@creel/shared/errors";
import type { Build } from "../../../compose/model.ts";
import { ignoredFiles } from "../../../compose/paths/git.ts";
import { readContext } from "../../build/context.ts";
import { mayCopy } from "../../build/copied-paths.ts";
import { filesOf } from "../../build/directory.ts";

const ENV_FILE = /(^|\/)\.env\.[^/]+$|\.env$/;
/** Installed packages bring env files of their own. */
const IN_PACKAGE = /(^|\/)(node_modules|vendor|site-packages)\//;

/** Throws if the build would copy a git-ignored env file that no `!` pattern names. */
export function refuseLocalEnvFiles({
  context,
  dockerfile,
  dockerfile_inline,
}: Build & { context: string }): void {
  if (!existsSync(context)) return;
  const { directory, text } = readContext(
    context,
    dockerfile && resolve(context, dockerfile),
    dockerfile_inline,
  );
  const copied = filesOf(directory)
    .filter(({ name, stat }) => stat.isFile() && ENV_FILE.test(name) && !IN_PACKAGE.test(name))
    .map(({ name }) => name)
    .filter(
      (name) =>
        // `!app` includes app/.env, but does not show that this was intended.
        !directory.ignore.exceptionsFor(name).some((pattern) => basename(pattern).includes(".env")) &&
        mayCopy(text, name) &&
        // The file's own directory may be a submodule.
        ignoredFiles(join(context, dirname(name)), [basename(name)]).length > 0,
    );
  if (copied.length > 0)
    throw invalid(
      `the image would contain ${copied.join(", ")}, which git ignores: add the line ${copied[0]} to .dockerignore, or !${copied[0]} to copy it on purpose`,
    );
}
