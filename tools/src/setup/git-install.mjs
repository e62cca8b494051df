// What npm's `prepare` script needs to know about `npm install --global git+URL`.
import { lstatSync, mkdirSync, readlinkSync, unlinkSync } from "node:fs";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { root } from "./checkout.mjs";

/** npm also runs `prepare` after installing dependencies. It names the directory only when it packs, for a git URL or `npm pack`. */
export function isPacking() {
  return isAbsolute(process.env.npm_package_resolved ?? "");
}

/**
 * npm first installs its clone of the repository as a link, at the path where it then unpacks the package. Without a directory in
 * the link's place, it would overwrite the clone while reading it.
 */
export function replaceLinkToClone() {
  if (process.env.npm_config_global !== "true") return;
  const installed = join(process.env.npm_config_global_prefix ?? "", "lib/node_modules/creel");
  if (!lstatSync(installed, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  if (resolve(dirname(installed), readlinkSync(installed)) !== root) return;
  unlinkSync(installed);
  mkdirSync(installed);
}
