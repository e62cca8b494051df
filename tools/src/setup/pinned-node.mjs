// The Node that Creel runs on. It comes from one npm package per platform, none of which needs an install script.
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { root, SetupError } from "./checkout.mjs";

/** @type {Record<string, string>} */
const PACKAGES = JSON.parse(readFileSync(join(root, "tools/package.json"), "utf8")).optionalDependencies;

/**
 * The package for a platform, its version, and the path of its executable.
 * @param {string} platform
 * @param {string} arch
 */
export function pinnedNode(platform = process.platform, arch = process.arch) {
  const isWindows = platform === "win32";
  const suffix = `-${isWindows ? "win" : platform}-${arch}`;
  const found = Object.entries(PACKAGES).find(([name]) => name.startsWith("node-") && name.endsWith(suffix));
  if (!found)
    throw new SetupError(
      `${platform} on ${arch} is not supported: use Linux or macOS on x64 or arm64, or an x64 Node on Windows`,
    );
  const [name, version] = found;
  return { name, version, path: join(root, "node_modules", name, "bin", isWindows ? "node.exe" : "node") };
}

/** Restores node_modules/.bin/node. All the packages claim that name, so npm may delete it along with those of other platforms. */
export function linkPinnedNode() {
  const { path } = pinnedNode();
  const link = join(root, "node_modules/.bin/node");
  if (process.platform === "win32" || !existsSync(path)) return;
  if (existsSync(link) && realpathSync(link) === realpathSync(path)) return;
  mkdirSync(dirname(link), { recursive: true });
  rmSync(link, { force: true });
  symlinkSync(relative(dirname(link), path), link);
}
