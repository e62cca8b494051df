// `npm run package`: an npm package and a Debian package of this build for this machine's architecture, and
// an npm package of the client for any system.
import { mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { Command } from "commander";
import { packClient } from "./src/package/client.ts";
import { compressionOption } from "./src/package/compression.ts";
import { packDebian } from "./src/package/debian.ts";
import { packNpm } from "./src/package/npm.ts";
import { missingForRestic } from "./src/package/restic.ts";
import { writeTree } from "./src/package/tree.ts";
import { root } from "./src/root.ts";

new Command("npm run package --")
  .description("make an npm package and a Debian package for nodes, and an npm package of the client")
  .option("--out <dir>", "directory for the packages", join(root, "build/packages"))
  .addOption(compressionOption())
  .action((options: { out: string; compression: number }) => {
    const out = resolve(options.out);
    mkdirSync(out, { recursive: true });
    const tree = join(root, "build/package");
    const missing = missingForRestic();
    if (missing)
      console.error(`Warning: without ${missing}, the packages have no restic, and use the system's.`);
    writeTree(tree, undefined, { restic: !missing });
    console.log(packClient(out));
    console.log(packNpm(tree, out, options.compression));
    console.log(packDebian(tree, out, options.compression));
  })
  .parse();
