// The major versions of npm that Creel supports.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { installed } from "../src/clients/clients.ts";

export const NPM_VERSIONS = ["10.9.11", "11.19.1", "12.2.3"];

/** Installs that npm once, with a Node that it supports. Returns a directory for the PATH with just these two. */
export function npmDirectory(version: string): string {
  const node = `node-linux-${process.arch}@${version.startsWith("12.") ? process.versions.node : "20.19.0"}`;
  const folder = installed(`npm-${version}-${node}`, (folder) =>
    execFileSync("npm", [
      "install",
      "--prefix",
      folder,
      "--ignore-scripts",
      "--no-audit",
      "--loglevel=error",
      `npm@${version}`,
      node,
    ]),
  );
  return join(folder, "node_modules/.bin");
}
