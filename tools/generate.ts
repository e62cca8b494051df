// Writes what is generated from other sources (`--check`: fails when what is checked in is not fresh).

import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errorCodesPage } from "./src/generate/error-codes.ts";
import { openApiDocument } from "./src/generate/openapi.ts";
import { requireFields } from "./src/generate/required.ts";
import { addServiceFacts } from "./src/generate/service-facts.ts";
import { narrowStrings } from "./src/generate/unions.ts";
import { root } from "./src/root.ts";

const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const fresh = mkdtempSync(join(tmpdir(), "creel-gen-"));

/** By the path of each file or folder: writes it to `path`, which is below `fresh`. */
const GENERATORS: Record<string, (path: string) => void> = {
  "shared/src/gen": (path) => {
    const args = ["generate", "--output", join(fresh, "proto")];
    execFileSync(join(root, "node_modules/.bin/buf"), args, { cwd: join(root, "proto"), stdio: "inherit" });
    narrowStrings(path);
    requireFields(path);
    addServiceFacts(path);
  },
  "docs/errors.md": (path) => writeFileSync(path, errorCodesPage()),
  "docs/openapi.json": (path) => writeFileSync(path, openApiDocument(version)),
};

try {
  mkdirSync(join(fresh, "docs"));
  for (const [path, generate] of Object.entries(GENERATORS)) {
    const [made, kept] = [join(fresh, path), join(root, path)];
    generate(made);
    if (!process.argv.includes("--check")) {
      rmSync(kept, { recursive: true, force: true });
      cpSync(made, kept, { recursive: true });
    } else if (spawnSync("diff", ["-r", kept, made], { stdio: "inherit" }).status !== 0) {
      console.error(`${path} is not fresh: run \`npm run generate\` and commit the result`);
      process.exitCode = 1;
    }
  }
} finally {
  rmSync(fresh, { recursive: true, force: true });
}
