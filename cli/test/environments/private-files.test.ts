import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { checkBuildFiles, checkDeployedFiles } from "../../src/commands/stack/up/file-leaks.ts";
import type { ClusterPaths } from "../../src/compose/paths/known.ts";
import { resolveBindPaths } from "../../src/compose/paths/resolve.ts";
import { environmentNamed, previewNamed } from "../../src/environments/file.ts";
import { loadEnvironment } from "../../src/environments/load.ts";

const EMPTY_CLUSTER: ClusterPaths = {
  Nodes: [{ ID: "n", Hostname: "node", Paths: [] }],
  Volumes: [],
  mountsOf: () => [],
  partsOf: () => undefined,
  Memory: { Paths: [], Sent: [], OutdatedNodes: [], Recording: true },
};

const FILES = {
  ".gitignore": ".env*\n!.env.example\nsecrets\nlive.vars",
  ".env": "A=1",
  ".env-production": "A=1",
  ".env.example": "A=1",
  ".env.staging": "A=1",
  "app/.env": "A=1",
  "live.vars": "A=1",
  "conf/committed": "1",
  "secrets/key": "1",
  "secrets/staging": "1",
  "production.yaml": `services: {web: {env_file: [live.vars, .env.example]}}
secrets: {key: {file: secrets/key}, committed: {file: conf/committed}}`,
  "staging.yaml": "secrets: {own: {file: secrets/staging}}",
};

interface Case {
  /** Keys of the service, and top-level keys, in the file of all environments. */
  web?: string;
  top?: string;
  /** The file of the checked environment alone. */
  own?: string;
  /** More keys of that environment in creel.yaml. */
  keys?: string;
  files?: Record<string, string>;
}

const mount = (path: string): Case => ({ web: `volumes: ["${path}:/m:ro"]` });
const build = (steps: string, more = ""): Case => ({
  web: `build: {context: ., dockerfile_inline: "FROM x\\n${steps}", ${more}}`,
});

describe("the private files of a project", () => {
  let folder = "";
  beforeEach(() => {
    folder = realpathSync(mkdtempSync(join(tmpdir(), "creel-private-")));
    execFileSync("git", ["init", "-q"], { cwd: folder });
    symlinkSync("secrets/key", join(folder, "link"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  /** Runs the checks of a deployment, and returns the warnings. */
  function deploy(name: string, { web = "", top = "", own, keys = "", files }: Case): string[] {
    const entry = (each: string, more: string) =>
      `{stack: shop-${each}, files: [compose.yaml, ${each === name && own ? "own.yaml, " : ""}${more}, ${each === name ? keys : ""}}`;
    const all = {
      ...FILES,
      ...files,
      "compose.yaml": `services: {web: {image: x, ${web}}}\n${top}`,
      "own.yaml": own ?? "",
      "creel.yaml": `environments:
  production: ${entry("production", "production.yaml], env_files: .env-production")}
  staging: ${entry("staging", "staging.yaml]")}
  demo: ${entry("demo", "]")}
previews: ${entry("preview", '], host: "{name}.example"')}`,
    };
    for (const [path, text] of Object.entries(all)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text);
    }
    execFileSync("git", ["add", "."], { cwd: folder });
    const environment = name === "preview" ? previewNamed("a", folder) : environmentNamed(name, folder);
    const stack = loadEnvironment(environment, {}, { env: {}, folder });
    const warnings: string[] = [];
    const context = { environment, warn: (text: string) => void warnings.push(text) };
    checkDeployedFiles(context, stack, resolveBindPaths(environment.stack, stack, EMPTY_CLUSTER), folder);
    const settings = stack.model.services.web?.build;
    if (settings) checkBuildFiles(context, stack, settings, folder);
    return warnings;
  }

  const leaks: [string, Case, string][] = [
    ["a mounted .env", mount("./.env"), ".env"],
    ["a mounted directory", mount("./app"), "app/.env"],
    ["a writable directory", { web: 'volumes: ["./app:/m"]' }, "app/.env"],
    ["a mounted secret", mount("./secrets"), "secrets/key"],
    ["a mounted symlink", mount("./link"), "link"],
    ["a config", { top: "configs: {a: {file: .env}}" }, ".env"],
    ["a config with a service's env file", { own: "configs: {a: {file: live.vars}}" }, "live.vars"],
    ["a secret with .env", { own: "secrets: {a: {file: .env}}" }, ".env"],
    ["a build with an env file", build("COPY .env-production /"), ".env-production"],
    [
      "a build with a secret",
      { ...build("COPY . ."), files: { ".dockerignore": "*\n!secrets" } },
      "secrets/key",
    ],
    ["an additional context", build("COPY --from=s . /", "additional_contexts: {s: secrets}"), "secrets/key"],
    ["an additional context as a base", build("FROM s", "additional_contexts: {s: app}"), "app/.env"],
  ];
  for (const [what, given, file] of leaks)
    it(`reach a copy through ${what} only if they are shared`, () => {
      for (const name of ["preview", "staging", "demo"]) {
        assert.throws(() => deploy(name, given), new RegExp(`(contain|get) (\\./)?${file}, which `));
        deploy(name, { ...given, keys: `shared: [./${file}, ./secrets/staging]` });
      }
    });

  it("do not reach a preview as the env file or secret of a common compose file, which staging is warned of", () => {
    for (const given of [{ web: "env_file: live.vars" }, { top: "secrets: {a: {file: secrets/key}}" }]) {
      assert.throws(() => deploy("preview", given), /has the same (env file|secret) as production/);
      assert.match(deploy("staging", given).join(), /has the same (env file|secret) as production/);
    }
  });

  const good: [string, string, Case][] = [
    ["production", "its .env", mount("./.env")],
    ["production", "its directories", mount(".")],
    ["production", "its secrets in an image", build("COPY secrets .env-production /")],
    ["staging", "its secret", { ...mount("./secrets/staging"), ...build("COPY secrets/staging /") }],
    ["staging", "a .env under its env_files", { ...mount("./.env"), keys: "env_files: .env" }],
    [
      "staging",
      "a file that it alone mounts",
      { own: 'services: {web: {volumes: ["./.env.staging:/m:ro"]}}' },
    ],
    ["preview", "committed files in an image", build("COPY conf .env.example /")],
    ["preview", "committed files in a mount", mount("./conf")],
    ["preview", "a committed env file", { web: "env_file: .env.example" }],
    [
      "preview",
      "a mount that is not uploaded",
      { web: "volumes: [{type: bind, source: ./app, target: /m, x-creel-send: false}]" },
    ],
    [
      "preview",
      "a file that ! names",
      { ...build("COPY . ."), files: { ".dockerignore": "*\n!secrets/key" } },
    ],
    [
      "preview",
      "a part of an additional context",
      build("COPY --from=s conf /", "additional_contexts: {s: .}"),
    ],
  ];
  for (const [name, what, given] of good)
    it(`leave ${name} ${what}`, () => assert.deepEqual(deploy(name, given), []));
});
