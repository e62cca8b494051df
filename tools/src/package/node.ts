import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync } from "node:fs";
import { dirname, join } from "node:path";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { root } from "../root.ts";
import { pinnedNode } from "../setup/pinned-node.mjs";
import { ARCHITECTURES, type Architecture } from "./native-build.ts";

/** The version that this checkout runs on, and that packages contain. */
export const NODE_VERSION: string = pinnedNode().version;

/** A folder with Node's `bin/node` and `LICENSE`. For another architecture, it is downloaded. */
export function nodePackage(architecture: Architecture): string {
  const { name } = pinnedNode("linux", ARCHITECTURES[architecture].npm);
  const fetched = join(root, "build/node", `${name}-${NODE_VERSION}`);
  const found = [join(root, "node_modules", name), fetched].find((dir) => existsSync(dir));
  if (found) return found;
  mkdirSync(dirname(fetched), { recursive: true });
  const cwd = mkdtempSync(`${fetched}-`);
  try {
    execFileSync("npm", ["pack", "--silent", "--pack-destination", cwd, `${name}@${NODE_VERSION}`], { cwd });
    execFileSync("tar", ["-xzf", `${name}-${NODE_VERSION}.tgz`, "package/bin/node", "package/LICENSE"], {
      cwd,
    });
    // Another process may have finished first.
    if (!existsSync(fetched)) renameSync(join(cwd, "package"), fetched);
  } finally {
    removeTreeSync(cwd);
  }
  return fetched;
}
