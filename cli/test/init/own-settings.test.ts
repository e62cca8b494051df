import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { placeholderFor } from "@creel/shared/env-placeholders";
import { listContext } from "../../src/commands/build/context.ts";
import { checkBuildFiles, checkDeployedFiles } from "../../src/commands/stack/up/file-leaks.ts";
import type { LoadedStack } from "../../src/compose/load.ts";
import type { Build } from "../../src/compose/model.ts";
import { environmentNamed, previewNamed } from "../../src/environments/file.ts";
import { loadEnvironment } from "../../src/environments/load.ts";
import type { InitOptions } from "../../src/init/answers.ts";
import { type InitPlan, planInit } from "../../src/init/plan.ts";

const ALL = {
  hostname: "shop.example",
  stagingHostname: "staging.example",
  previewDomain: "preview.example",
  service: "web",
  port: "80",
};

describe("an environment's own settings", () => {
  let folder = "";
  beforeEach(() => {
    folder = realpathSync(mkdtempSync(join(tmpdir(), "creel-own-")));
    execFileSync("git", ["init", "-q"], { cwd: folder });
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  /** Writes files, and adds those that git does not ignore. */
  function write(files: Record<string, string>): void {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), text);
    }
    execFileSync("git", ["add", "."], { cwd: folder });
  }
  async function init(o: InitOptions): Promise<InitPlan> {
    const plan = await planInit(folder, { stack: "shop", ...o }, undefined, undefined);
    write(Object.fromEntries(plan.files));
    return plan;
  }
  const load = (name: string, stored: string[], env: NodeJS.ProcessEnv = {}): LoadedStack =>
    loadEnvironment(
      name === "previews" ? previewNamed("pr-1", folder) : environmentNamed(name, folder),
      { clusterValues: new Set(stored) },
      { env, folder },
    );
  const checkBuild = (build: Build, stored: string[] = []): void =>
    checkBuildFiles(
      { environment: environmentNamed("production", folder), warn: assert.fail },
      load("production", stored),
      build,
      folder,
    );
  const toStore = ({ steps }: InitPlan, name: string): string[] =>
    /values of (.*) in the/
      .exec(steps.find((step) => step.includes(`set -e ${name} `)) ?? "")?.[1]
      ?.split(", ") ?? [];

  const projects: Record<string, Record<string, string>> = {
    "an override file": {
      "compose.yaml": "services: {web: {image: x, env_file: common.env}, job: {image: x}, cache: {image: x}}",
      "compose.prod.yaml": `x-env: &env {DATABASE_URL: "postgres://app:$PASSWORD@marker/shop", RAILS_ENV: production}
services:
  web:
    environment: {<<: *env, CACHE: "redis://cache:6379", WORKERS: 4, BUCKET: "\${BUCKET:-marker}"}
    env_file: [live.env]
    ports: !reset []
    secrets: [key]
  job: {environment: [TOKEN=marker, DEBUG=false]}
secrets: {key: {file: key.txt}}`,
      "live.env": "STRIPE=marker",
    },
    "its only file": {
      "compose.yaml": `services:
  web:
    image: x
    env_file: [common.env, servers.env]
    environment: {DATABASE_URL: "postgres://marker.example/shop", DB_HOST: "\${HOST:-marker.example}", CACHE: "redis://cache:6379"}
    secrets: [key]
  cache: {image: x}
secrets: {key: {file: key.txt}}`,
      "servers.env": "QUEUE=amqp://marker.example",
    },
  };
  for (const [where, files] of Object.entries(projects))
    it(`leave staging and previews none of production's values in ${where}`, async () => {
      write({ ...files, "common.env": "COLOUR=red", "key.txt": "marker" });
      const plan = await init(ALL);
      assert.doesNotMatch(JSON.stringify([...plan.files, plan]), /marker|WARNING/);
      const shown = ({ model, contents }: LoadedStack) =>
        JSON.stringify([model, [...contents.secrets.values()].join()]);
      assert.match(shown(load("production", toStore(plan, "production"))), /marker/);
      for (const name of ["staging", "previews"]) {
        assert.throws(
          () => load(name, [], { DATABASE_URL: "marker" }),
          /does not read DATABASE_URL from your shell/,
        );
        const stack = load(name, toStore(plan, name));
        assert.doesNotMatch(shown(stack), /marker/);
        assert.partialDeepStrictEqual(stack.model.services.web?.environment, {
          DATABASE_URL: placeholderFor("DATABASE_URL"),
          CACHE: "redis://cache:6379",
          COLOUR: "red",
        });
        assert.doesNotMatch(toStore(plan, name).join(), /RAILS_ENV|WORKERS|DEBUG/);
      }
    });

  it("do not fall back to the default of a variable in .env, and read only listed shell variables", async () => {
    write({
      ".gitignore": ".env",
      ".env": "SECRET_KEY=marker",
      "compose.yaml": `services: {web: {image: "x:\${TAG:-1}", environment: {KEY: "\${SECRET_KEY:-insecure}", MODE: "\${MODE:-a}"}}}`,
    });
    await init({});
    assert.throws(() => load("production", []), /SECRET_KEY.*see creel env set/);
    const { model, warnings } = load("production", ["SECRET_KEY"], { TAG: "2", MODE: "b", OTHER: "c" });
    assert.deepEqual([model.services.web?.image, model.services.web?.environment?.MODE], ["x:2", "a"]);
    assert.match(warnings.join("\n"), /^WARNING: .* does not read MODE from your shell.*$/);
  });

  it("are compared with production's secret files even if its env files are missing", () => {
    write({
      "creel.yaml": `environments: {production: {stack: shop, files: compose.yaml, env_files: absent.env}}
previews: {stack: pr, files: compose.yaml, host: "{name}.example"}`,
      key: "1",
      "compose.yaml": `{services: {web: {image: "x:\${TAG:?}"}}, secrets: {key: {file: key}}}`,
    });
    const target = { environment: previewNamed("pr-1", folder), warn: assert.fail };
    const stack = load("previews", [], { TAG: "1" });
    assert.throws(() => checkDeployedFiles(target, stack, new Map(), folder), /same secret as production/);
  });

  it("include a .dockerignore that keeps out local files, but not committed ones", async () => {
    write({
      ".gitignore": ".env\n*.local\nkey.txt",
      "compose.yaml":
        "{services: {web: {build: ., secrets: [key]}, api: {build: api}}, secrets: {key: {file: key.txt}}}",
      ...{ Dockerfile: "FROM x\nCOPY . .", "api/.dockerignore": "mine" },
      ...{ ".env": "", ".env.local": "", ".env.production": "", "api/.env": "", "key.txt": "key" },
    });
    assert.ok(!(await init({})).files.has("api/.dockerignore"));
    const names = listContext(folder, undefined).map(({ name }) => name);
    assert.deepEqual(
      names.filter((name) => /\.env|key|\.git$/.test(name)),
      [".env.production"],
    );
    checkBuild({}, ["KEY"]);
  });

  for (const [steps, ignore, file, isRefused] of [
    ["COPY . .", "", ".env", true],
    ["copy --chown=1:1 a \\\n# b\n  ./ /app", "", ".env.local", true],
    ['ADD ["app", "/app"]', "*\n!app", "app/.env", true],
    ["COPY . .", ".env", "app/.env", true],
    ["COPY .en* /", "", ".env", true],
    ["COPY $FOLDER /", "", "app/prod.env", true],
    ["COPY . .", ".env", ".env", false],
    ["COPY . .", "!.env", ".env", false],
    ["COPY . .", "**/.env*\n!app/.env.*", "app/.env.local", false],
    ["COPY package.json src/$NAME .", "", ".env", false],
    ["COPY --from=build . .", "", ".env", false],
    ["COPY --exclude=.env . .", "", ".env", false],
    ["COPY . .", "", ".env.production", false],
    ["COPY . .", "", ".env/bin/python", false],
    ["COPY . .", "", "node_modules/a/.env", false],
  ] as const)
    it(`${isRefused ? "refuse" : "allow"} a build with ${JSON.stringify([steps, ignore, file])}`, () => {
      write({
        ".gitignore": "*.env\n*.local",
        "creel.yaml": "environments: {production: {stack: shop, files: compose.yaml}}",
        "compose.yaml": "services: {web: {build: .}}",
        ".dockerignore": ignore,
        Dockerfile: `FROM x\n${steps}`,
        [file]: "",
      });
      for (const build of [{}, { dockerfile_inline: `FROM x\n${steps}` }]) {
        const check = () => checkBuild(build);
        if (isRefused) assert.throws(check, new RegExp(`would contain ${file}, which git ignores`));
        else check();
      }
    });
});
