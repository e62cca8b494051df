// The second checkout, whose files Stryker changes in place.
import { cpSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { root } from "../root.ts";
import { listFiles } from "../tidy/files.ts";

const GENERATED = ["shared/src/gen", "dashboard/dist"];

const manifestOf = (dir: string): { name: string; workspaces: string[] } =>
  JSON.parse(readFileSync(join(root, dir, "package.json"), "utf8"));

/**
 * Copies the workspaces, with their uncommitted changes, to a folder inside the checkout. There `@creel/*` resolves to the
 * copies, and every other package to the checkout's node_modules.
 */
export function cloneCheckout(clone: string): void {
  removeTreeSync(clone);
  const { workspaces } = manifestOf(".");
  for (const path of [...listFiles("package.json", ".mocharc.json", ...workspaces), ...GENERATED])
    cpSync(join(root, path), join(clone, path), { recursive: true });
  for (const workspace of workspaces) {
    const link = join(clone, "node_modules", manifestOf(workspace).name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(clone, workspace), link);
  }
}
