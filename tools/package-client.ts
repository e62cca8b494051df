// `npm run package:client`: the client's npm package. It needs only Node.
import { mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { Command } from "commander";
import { packClient } from "./src/package/client.ts";
import { root } from "./src/root.ts";

new Command("npm run package:client --")
  .description("make the npm package of the client")
  .option("--out <dir>", "directory for the package", join(root, "build/packages"))
  .action(({ out }: { out: string }) => {
    mkdirSync(out, { recursive: true });
    console.log(packClient(resolve(out)));
  })
  .parse();
