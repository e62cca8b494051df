// Writes the generated files in docs/ (`--check`: fails if the checked-in files are stale). Other arguments are
// path prefixes that select files, such as docs/reference.

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { benchmarkChart } from "./src/generate/benchmark-chart.ts";
import { openApiDocument } from "./src/generate/openapi.ts";
import { commandsPage } from "./src/generate/reference/commands.ts";
import { composePage } from "./src/generate/reference/compose.ts";
import { errorsPage } from "./src/generate/reference/errors.ts";
import { labelsPage } from "./src/generate/reference/labels.ts";
import { limitsPage } from "./src/generate/reference/limits.ts";
import { logOptionsPage } from "./src/generate/reference/log-options.ts";
import { problemsPage } from "./src/generate/reference/problems.ts";
import { projectFilePage } from "./src/generate/reference/project-file.ts";
import { settingsPage } from "./src/generate/reference/settings.ts";
import { root } from "./src/root.ts";

const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const fresh = mkdtempSync(join(tmpdir(), "creel-gen-"));

/** A generator for each file, which writes it to `path` under `fresh`. */
const GENERATORS: Record<string, (path: string) => Promise<void> | void> = {
  "docs/benchmarks.svg": (path) =>
    writeFileSync(path, benchmarkChart(readFileSync(join(root, "docs/benchmarks.md"), "utf8"))),
  "docs/reference/errors.md": (path) => writeFileSync(path, errorsPage()),
  "docs/reference/limits.md": (path) => writeFileSync(path, limitsPage()),
  "docs/reference/commands.md": async (path) => writeFileSync(path, await commandsPage()),
  "docs/reference/compose.md": (path) => writeFileSync(path, composePage()),
  "docs/reference/labels.md": (path) => writeFileSync(path, labelsPage()),
  "docs/reference/creel-yaml.md": (path) => writeFileSync(path, projectFilePage()),
  "docs/reference/log-options.md": (path) => writeFileSync(path, logOptionsPage()),
  "docs/reference/problems.md": (path) => writeFileSync(path, problemsPage()),
  "docs/reference/settings.md": (path) => writeFileSync(path, settingsPage(fresh)),
  "docs/openapi.json": (path) => writeFileSync(path, openApiDocument(version)),
};

try {
  mkdirSync(join(fresh, "docs/reference"), { recursive: true });
  const selected = process.argv.slice(2).filter((arg) => arg !== "--check");
  for (const [path, generate] of Object.entries(GENERATORS)) {
    if (selected.length > 0 && !selected.some((start) => path.startsWith(start))) continue;
    const [made, kept] = [join(fresh, path), join(root, path)];
    await generate(made);
    if (!process.argv.includes("--check")) {
      cpSync(made, kept);
    } else if (!existsSync(kept) || !readFileSync(kept).equals(readFileSync(made))) {
      spawnSync("git", ["--no-pager", "diff", "--no-index", kept, made], { stdio: "inherit" });
      console.error(`${path} is not fresh: run \`npm run generate\` and commit the result`);
      process.exitCode = 1;
    }
  }
} finally {
  rmSync(fresh, { recursive: true, force: true });
}
