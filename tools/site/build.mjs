// `npm run docs`: builds the manual as a static site in build/site. `npm run docs -- --serve` then serves it
// locally, and `-- --base /creel/` builds it for that base path. It needs only Node, and installs VitePress on the
// first run.
import { parseArgs } from "node:util";
import { npmInstall } from "../src/setup/dependencies.mjs";
import { runStep } from "../src/setup/step.mjs";

const here = import.meta.dirname;
const { values } = parseArgs({
  options: { serve: { type: "boolean" }, base: { type: "string", default: "/" } },
});

await runStep({
  title: "installing the site's generator",
  stamp: "tools/site/node_modules/.installed",
  inputs: ["tools/site/package.json", "tools/site/package-lock.json"],
  outputs: ["tools/site/node_modules/vitepress"],
  async run(exec) {
    await npmInstall(exec, ["ci"], here);
    await import("vitepress");
  },
});

const { build, serve } = await import("vitepress");
const { copyPages, writeRedirects } = await import("./pages.mjs");
copyPages();
await build(here, { base: values.base });
writeRedirects();
console.log("The site is in build/site.");
if (values.serve) await serve({ root: here, base: values.base });
