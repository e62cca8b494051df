import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { environmentNamed, findEnvironments, parseEnvironments } from "../../src/environments/file.ts";
import { loadEnvironment } from "../../src/environments/load.ts";

const creel = new URL("../../../bin/creel", import.meta.url).pathname;
const FILE = `environments:
  staging: {context: test, stack: s, files: [compose.yaml], env_files: staging.env, variables: {A: written}, profiles: [debug]}
  production: {context: prod, stack: s, files: [compose.yaml, deploy/compose.yaml]}
`;

describe("environments", () => {
  let folder = "";
  const write = (files: Record<string, string>): void => {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), text);
    }
  };
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "creel-environments-"));
    write({
      "creel.yaml": FILE,
      "compose.yaml": `services:
  web: {image: x, command: "$A $B $C $D $COMPOSE_PROJECT_NAME"}
  debug: {image: x, profiles: [debug]}
  other: {image: x, profiles: [other]}`,
      "compose.override.yaml": "services: {laptop: {image: x}}",
      "deploy/compose.yaml": "services: {web: {env_file: .env}}",
      ".env": "D=laptop\nCOMPOSE_PROFILES=other",
      "staging.env": "A=file\nB=file\nC=file\nCOMPOSE_PROJECT_NAME=file",
    });
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it("take only their own files, variables and profiles", () => {
    const env = { A: "shell", B: "shell", COMPOSE_PROFILES: "other", COMPOSE_PROJECT_NAME: "shell" };
    const below = join(folder, "deploy");
    const { model, warnings } = loadEnvironment(
      environmentNamed("staging", below),
      {},
      { env, folder: below },
    );
    assert.deepEqual(Object.keys(model.services), ["web", "debug"]);
    assert.deepEqual(model.services.web?.command, ["written", "shell", "file", "s"]);
    assert.deepEqual(warnings, ['The "D" variable is not set. Defaulting to a blank string.']);
  });

  it("warn of a .env that a service names", () => {
    const { warnings } = loadEnvironment(environmentNamed("production", folder), {}, { env: {}, folder });
    assert.match(warnings.join(), /environment production gets values from it/);
  });

  it("do not apply to a nested project, and are not read from a compose file named creel.yaml", () => {
    write({ "example/compose.yaml": "services: {}", "src/main.c": "" });
    assert.equal(findEnvironments(join(folder, "example")), undefined);
    assert.equal(findEnvironments(join(folder, "src"))?.size, 2);
    write({ "creel.yaml": "services: {web: {image: x}}" });
    assert.equal(findEnvironments(folder), undefined);
    assert.throws(
      () => environmentNamed("staging", folder),
      /has no creel.yaml with an environments section/,
    );
  });

  it("are detected despite a typo in the top-level key or the file name", () => {
    write({ "creel.yaml": FILE.replace("environments", "enviroments") });
    assert.throws(() => findEnvironments(folder), /did you mean environments/);
    rmSync(join(folder, "creel.yaml"));
    write({ "creel.yml": FILE });
    assert.throws(() => findEnvironments(folder), /rename it to creel.yaml/);
  });

  it("report errors by line", () => {
    const parse = (text: string) => () => parseEnvironments(`environments:\n${text}`, folder);
    assert.throws(parse("  a: {stack: a, files: a, profile: b}"), /creel.yaml:2:27: .*did you mean profiles/);
    assert.throws(parse("  a: {files: a}"), /stack is missing/);
    assert.throws(parse("  a: {stack: a/b, files: a}"), /environments.a.stack: must be at most 63 letters/);
    assert.throws(parse("  a: {stack: a, files: []}"), /files is empty/);
    assert.throws(parse("  a: {stack: a, files: a, context: }"), /environments.a.context: is empty/);
    assert.throws(
      parse("  a: {stack: s, files: a}\n  b: {stack: s, files: b, context: c}"),
      /creel.yaml:3:3: environments.b: a also uses the stack s/,
    );
    assert.throws(() => environmentNamed("stagin", folder), /did you mean staging/);
  });

  it("print a JSON result for CI even if a preview fails early", () => {
    const env = { ...process.env, DOCKER_CONFIG: folder, CREEL_HOST: `unix://${folder}/none.sock` };
    const failure = (...command: string[]): string => {
      const args = [...command, "--preview", "a", "--json"];
      const { status, stdout } = spawnSync(creel, args, { cwd: folder, env, encoding: "utf8" });
      assert.deepEqual([status, JSON.parse(stdout).Result], [1, "failed"]);
      return JSON.parse(stdout).Error;
    };
    assert.match(failure("up"), /add a previews section to creel.yaml/);
    write({ "creel.yaml": 'previews: {stack: p, files: compose.yaml, host: "{name}.example"}' });
    assert.match(failure("down"), /cannot connect/);
    assert.match(failure("up", "--expires", "0s"), /must expire/);
  });

  for (const [line, isImplied] of [
    ["logs web", true],
    ["why web.1", true],
    ["stack ps", true],
    ["stack history", true],
    ["logs other", false],
    ["stack ps other", false],
    ["-c other stack ps", false],
    ["restart web", false],
    ["down", false],
  ] as const)
    it(`${isImplied ? "default" : "do not default"} to the only one in creel ${line}`, () => {
      write({
        "creel.yaml": "environments: {production: {context: prod, stack: s, files: compose.yaml}}",
        "compose.yaml": "services: {web: {image: 'web:${TAG:?}', env_file: absent.env}}",
      });
      const nowhere = `unix://${folder}/none.sock`;
      const env = { ...process.env, DOCKER_CONFIG: folder, CREEL_HOST: nowhere };
      const { stderr } = spawnSync(creel, line.split(" "), { cwd: folder, env, encoding: "utf8" });
      assert.equal(/context "?prod\b/.test(stderr), isImplied, stderr);
    });

  it("are never guessed, nor mixed with other options", () => {
    const nowhere = `unix://${folder}/none.sock`;
    const env = { ...process.env, DOCKER_CONFIG: folder, CREEL_HOST: nowhere };
    for (const [line, error] of [
      ["up", /defines the environments staging, production/],
      ["down -f compose.yaml", /defines the environments/],
      ["stack exec -e staging web sh", /such as --environment staging/],
      ["up -e staging -f compose.yaml", /omit --file/],
      ["-c prod up -e staging", /uses the context test: omit --context/],
      ["-e production up -e staging", /conflicting environments/],
      ["stack ps -e staging", /context "?test"?/],
    ] as const) {
      const { status, stderr } = spawnSync(creel, line.split(" "), { cwd: folder, env, encoding: "utf8" });
      assert.notEqual(status, 0, line);
      assert.match(stderr, error, line);
    }
  });
});
