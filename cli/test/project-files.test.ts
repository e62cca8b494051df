import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findFiles } from "../src/compose/find-files.ts";
import { COMPOSE_FILES, ENVIRONMENTS_FILE, mayBeInProject } from "../src/project-files.ts";

describe("the check for a project", () => {
  let top: string;
  let folder: string;
  beforeEach(() => {
    top = mkdtempSync(join(tmpdir(), "creel-project-"));
    folder = join(top, "src/web");
    mkdirSync(folder, { recursive: true });
  });
  afterEach(() => rmSync(top, { recursive: true }));

  it("finds none where the search for Compose files fails", () => {
    writeFileSync(join(top, ".env"), "COMPOSE_FILE=app.yaml\n");
    assert.throws(() => findFiles({}, { env: {}, folder }), /no compose.yaml/);
    assert.equal(mayBeInProject({ env: {}, folder }), false);
  });

  for (const name of [...COMPOSE_FILES, ENVIRONMENTS_FILE])
    it(`finds ${name} in the directory and above it`, () => {
      writeFileSync(join(top, name), "");
      assert.ok(mayBeInProject({ env: {}, folder: top }));
      assert.ok(mayBeInProject({ env: {}, folder }));
    });

  it("allows for each way of setting COMPOSE_FILE", () => {
    const check = (env: NodeJS.ProcessEnv) => {
      assert.deepEqual(findFiles({}, { env, folder }).paths, ["app.yaml"]);
      assert.ok(mayBeInProject({ env, folder }));
    };
    check({ COMPOSE_FILE: "app.yaml" });
    writeFileSync(join(folder, "other.env"), "COMPOSE_FILE=app.yaml\n");
    check({ COMPOSE_ENV_FILES: "other.env" });
    writeFileSync(join(folder, ".env"), "COMPOSE_FILE=app.yaml\n");
    check({});
  });
});
