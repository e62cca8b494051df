import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "./checkout.mjs";
import { pinnedNode } from "./pinned-node.mjs";
import { runStep } from "./step.mjs";

/** Generates shared/src/gen, which the bundles, the tests and most tools import. */
export async function generateCode() {
  const modules = readdirSync(join(root, "proto"), { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".proto"))
    .map((path) => path.replace(/\.proto$/, ".ts"));
  await runStep({
    title: "generating TypeScript from proto/",
    stamp: "build/stamps/proto",
    inputs: ["proto", "tools/generate-proto.ts", "tools/src/proto", "package-lock.json"],
    outputs: modules.flatMap((path) => [`shared/src/gen/${path}`, `shared/src/gen/codecs/${path}`]),
    run: (exec) => exec(pinnedNode().path, ["tools/generate-proto.ts"]),
  });
}
