import assert from "node:assert/strict";
import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { normalize } from "../src/conventions/leading-options.ts";
import { makeProgram } from "../src/program.ts";

describe("options before the command", () => {
  async function normalized(line: string): Promise<string> {
    const { globals, words } = await normalize(makeProgram({ writeErr: () => {} }), line.split(" "));
    return [...globals, ...words].join(" ");
  }

  it("are moved after it, and select the Compose command", async () => {
    for (const [line, expected] of Object.entries({
      "-f a.yaml -c prod -pshop logs -f": "-c prod compose logs --file=a.yaml --project=shop -f",
      "compose --ansi never -e staging --profile=x up": "-e staging compose up --profile=x",
      "--env-file vars run web env": "compose run --env-file=vars web env",
      "--project-name shop env ls": "env ls --project-name=shop",
      "--dry-run service create busybox sleep 1": "service create --dry-run busybox sleep 1",
      "-c compose run -p 80:80 nginx -f x": "-c compose run -p 80:80 nginx -f x",
    }))
      assert.equal(await normalized(line), expected);
  });

  it("are rejected by a command that would ignore or misread them", async () => {
    for (const line of ["-p shop volume rm data", "-f compose.yaml image build ."])
      await assert.rejects(normalized(line), /does not take the Compose option/);
  });
});

describe("Compose's commands in a project", function () {
  this.timeout(300_000);
  let cwd: string;
  const run = (line: string, input = ""): SpawnSyncReturns<string> =>
    spawnSync(
      join(import.meta.dirname, "../../bin/creel"),
      ["-H", `unix://${cwd}/none.sock`, ...line.split(" ")],
      { cwd, input, encoding: "utf8" },
    );
  before(() => {
    cwd = mkdtempSync(join(tmpdir(), "creel-cli-"));
    writeFileSync(
      join(cwd, "compose.yaml"),
      `services: {web: {image: "app:\${TAG:-1}"}, debug: {image: tools, profiles: [dev]}}`,
    );
  });
  after(() => rmSync(cwd, { recursive: true }));

  it("run if Docker has no such command line", () => {
    assert.equal(run("config --services").stdout, "web\n");
    assert.equal(run("config --profiles").stdout, "dev\n");
    assert.equal(run("--env-file - config --images", "TAG=2").stdout, "app:2\n");
  });

  it("otherwise keep their exit code, and name the equivalent", () => {
    for (const [line, status, message] of [
      ["restart", 1, /missing required argument.*use creel compose restart\n$/s],
      ["stop web", 1, /use creel compose stop/],
      ["-p shop rm web", 1, /not supported: use creel down SERVICE/],
      ["ps --nope", 125, /see 'creel ps --help'/],
      ["up --exit-code-from web", 125, /use creel stack run/],
      ["--dry-run rm web", 125, /unknown option '--dry-run'/],
      ["service rm --json web", 1, /only with --dry-run/],
      ["backup init /b --password-file - --env-file -", 1, /stdin can be read only once/],
    ] as const) {
      const result = run(line);
      assert.match(result.stderr, message, line);
      assert.equal(result.status, status, line);
    }
  });
});
