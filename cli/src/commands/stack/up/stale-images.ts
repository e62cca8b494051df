// Warns of services with a `build` that keep an image from before the last change of their source.
import { resolve } from "node:path";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Build } from "../../../compose/model.ts";
import { committedAt } from "../../../compose/paths/git.ts";
import type { Context } from "../../../context.ts";
import { debug } from "../../../debug.ts";
import { CONTEXT_URL } from "../../../options/files.ts";
import { listContext } from "../../build/context.ts";

/** `kept`: the services whose images were not built now. An image of unknown age gets no warning. */
export function warnOfStaleImages(
  { warn, environment }: Context,
  stack: LoadedStack,
  kept: { key: string; builtAt: number | undefined }[],
): void {
  const stale = kept.flatMap(({ key, builtAt }) => {
    const { build } = stack.model.services[key] ?? {};
    return build && builtAt && builtAt < changedAt(stack.folder, build) ? key : [];
  });
  const setting = environment ? ", or set build: true in creel.yaml" : "";
  if (stale.length > 0)
    warn(
      `WARNING: ${stale.join(", ")}: keeping an image that is older than its source. To rebuild it, use --build${setting}`,
    );
}

/** When a build's files last changed, in Unix seconds; 0 if that is unknown. */
function changedAt(folder: string, { context = folder, dockerfile, dockerfile_inline }: Build): number {
  if (CONTEXT_URL.test(context) || dockerfile_inline !== undefined) return 0;
  try {
    const files = listContext(context, dockerfile && resolve(context, dockerfile));
    const modified = files.reduce((last, { stat }) => Math.max(last, stat.isFile() ? stat.mtimeMs : 0), 0);
    // A checkout gives all files the current time.
    return Math.min(Math.floor(modified / 1000), committedAt(context) ?? Infinity);
  } catch (error) {
    // A machine that only deploys may lack the source.
    debug(`cannot read the build context ${context}: ${(error as Error).message}`);
    return 0;
  }
}
