import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { findFiles } from "../../src/compose/find-files.ts";
import { loadStack } from "../../src/compose/load.ts";

const FILE = "services: {a: {image: '${A:-none}-${B:-none}'}}";

describe("the files of a project", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "creel-test-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  function open(files: Record<string, string>, env: Record<string, string> = {}, envFile?: string[]) {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), text);
    }
    const found = findFiles({ envFile }, { env, folder });
    const { model } = loadStack(found.paths, { read: (path) => readFileSync(path), env, folder }, found);
    return { ...found, image: model.services.a?.image };
  }

  it("include an override file of any spelling, and warn about the ignored one", () => {
    const other = open({ "compose.yaml": FILE, "compose.override.yml": "services: {a: {image: other}}" });
    assert.deepEqual([other.image, other.warnings], ["other", []]);
    const both = open({ "compose.override.yaml": "services: {a: {image: same}}" });
    assert.equal(both.image, "same");
    assert.match(both.warnings.join(), /using .*compose\.override\.yaml and ignoring compose\.override\.yml/);
  });

  it("take variables from COMPOSE_ENV_FILES in place of .env, unless --env-file is given", () => {
    const files = { "compose.yaml": FILE, ".env": "A=dot\nB=dot", one: "A=1\nB=1", two: "B=2" };
    assert.equal(open(files, { COMPOSE_ENV_FILES: "one,two" }).image, "1-2");
    assert.equal(open({}, { COMPOSE_ENV_FILES: "one" }, ["two"]).image, "none-2");
    assert.equal(open({}, { COMPOSE_DISABLE_ENV_FILE: "true" }).image, "none-none");
    assert.throws(() => open({}, { COMPOSE_ENV_FILES: "three" }), /three: no such file or directory/);
  });

  it("are found in --project-directory, which is also the base for .env and paths", () => {
    open({ "compose.yaml": FILE, ".env": "A=here", "app/compose.yaml": FILE, "app/.env": "B=there" });
    for (const file of [undefined, ["compose.yaml"]]) {
      const found = findFiles({ file, projectDirectory: "app" }, { env: {}, folder });
      const stack = loadStack(found.paths, { read: (path) => readFileSync(path), env: {}, folder }, found);
      assert.deepEqual([stack.model.services.a?.image, stack.folder], ["none-there", join(folder, "app")]);
    }
  });

  it("exclude a subdirectory's .env, with a warning", () => {
    assert.deepEqual(open({ "compose.yaml": FILE, ".env": "", "part/.env": "A=part" }).warnings, []);
    assert.match(
      findFiles({}, { env: {}, folder: join(folder, "part") }).warnings.join(),
      /\.env in this directory is ignored/,
    );
  });

  it("keep the values of a .env that names a compose file in another folder", () => {
    const files = { ".env": "COMPOSE_FILE=deploy/c.yaml\nA=own", "deploy/c.yaml": FILE };
    assert.equal(open(files).image, "own-none");
    assert.equal(open({ "deploy/.env": "A=beside\nB=$A" }).image, "own-own");
  });
});
