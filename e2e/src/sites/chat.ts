// The example of deploy/examples/chat, and a stand-in for the image that it would pull.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { installed } from "../clients/clients.ts";
import { distinct } from "../database/programs.ts";
import { busyboxFiles, withLibraries } from "../images/images.ts";

export const CHAT = join(root, "deploy/examples/chat");

function filesIn(folder: string, to: string): ImageFile[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter(
      (path) =>
        !/^(docs|man)\//.test(path) && statSync(join(folder, path), { throwIfNoEntry: false })?.isFile(),
    )
    .map((path) => ({ path: join(to, path), content: readFileSync(join(folder, path)) }));
}

/** node:24-slim: this machine's Node and npm, whose cache has an example's dependencies. */
export function nodeImage(example = CHAT): Promise<Buffer> {
  const npm = (cwd: string, ...args: string[]): string =>
    execFileSync("npm", args, { cwd, encoding: "utf8" }).trim();
  const lock = createHash("sha256")
    .update(readFileSync(join(example, "package-lock.json")))
    .digest("hex");
  const project = installed(`npm-${lock.slice(0, 12)}`, (folder) => {
    cpSync(example, folder, { recursive: true });
    npm(folder, "ci", "--no-audit", "--cache", "cache");
  });
  const npmFolder = dirname(
    dirname(realpathSync(execFileSync("which", ["npm"], { encoding: "utf8" }).trim())),
  );
  const programs = withLibraries(process.execPath).map((file) =>
    `/${file.path}` === process.execPath ? { ...file, path: "bin/node" } : file,
  );
  // Native addons still link to the libraries that glibc has since merged into libc.
  const libc = dirname(programs.find(({ path }) => path.endsWith("/libc.so.6"))?.path ?? "");
  return buildImage({
    tag: "node:24-slim",
    files: distinct([
      {
        path: "etc/passwd",
        content: Buffer.from("root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/tmp:/bin/sh\n"),
      },
      ...busyboxFiles(["sh", "cat"]).filter(({ path }) => path !== "etc/passwd"),
      ...programs,
      ...withLibraries(`/${libc}/librt.so.1`, `/${libc}/libutil.so.1`),
      { path: "usr/bin/env", link: "/bin/busybox" },
      ...filesIn(npmFolder, "npm"),
      ...filesIn(join(project, "cache"), "cache"),
      {
        path: "bin/npm",
        content: Buffer.from('#!/bin/sh\nexec node /npm/bin/npm-cli.js "$@"\n'),
        mode: 0o755,
      },
    ]),
    // npm's cache is keyed by the registry's URL
    env: [
      "PATH=/bin",
      "npm_config_offline=true",
      "npm_config_cache=/cache",
      `npm_config_registry=${npm(project, "config", "get", "registry")}`,
    ],
  });
}
