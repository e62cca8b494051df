import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cargoDeny, checkAdvisories } from "../src/cargo-deny.ts";
import { root } from "../src/root.ts";

const ID = "RUSTSEC-2020-9999";

describe("the advisory check", () => {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-advisories-"));
  });
  afterEach(() => rmSync(dir, { recursive: true, force: true }));

  /** Creates a database with one advisory, and returns a copy of deny.toml that uses it. */
  function databaseWith(crate: string, patched: string): string {
    const database = join(dir, "db");
    mkdirSync(join(database, "crates", crate), { recursive: true });
    const advisory = [
      "```toml",
      "[advisory]",
      `id = "${ID}"`,
      `package = "${crate}"`,
      'date = "2020-01-01"',
      "",
      "[versions]",
      `patched = ["${patched}"]`,
      "```",
      "",
      "# A test advisory",
      "",
      "Its description.",
      "",
    ];
    writeFileSync(join(database, "crates", crate, `${ID}.md`), advisory.join("\n"));
    writeFileSync(join(dir, "gitconfig"), "[user]\nname = test\nemail = test@example.com\n");
    const env = { ...process.env, GIT_CONFIG_GLOBAL: join(dir, "gitconfig") };
    for (const args of [
      ["init", "-q", "-b", "main"],
      ["add", "."],
      ["commit", "-qm", "Add an advisory"],
    ])
      execFileSync("git", args, { cwd: database, env });
    // cargo-deny requires a domain, which git ignores in a file URL.
    const url = `file://advisories.invalid${database}`;
    const config = join(dir, "deny.toml");
    const section = `[advisories]\ndb-path = "${join(dir, "copy")}"\ndb-urls = ["${url}"]\n`;
    writeFileSync(config, readFileSync(join(root, "deny.toml"), "utf8").replace("[advisories]\n", section));
    execFileSync(cargoDeny(), ["--config", config, "fetch", "db"], { cwd: root, env });
    return config;
  }

  for (const path of globSync(join(root, "runtime-native/vendor/*/Cargo.toml"))) {
    const [, name = "", version = ""] =
      /^name = "(.+)"\nversion = "(.+)"/m.exec(readFileSync(path, "utf8")) ?? [];

    it(`reports an advisory for the vendored version of ${name}`, () => {
      const { status, stderr } = checkAdvisories(databaseWith(name, `> ${version}`));
      assert.ok(stderr.includes(ID) && stderr.includes(`${name} v${version}`), stderr);
      assert.equal(status, 1);
    });

    it(`passes if the vendored version of ${name} has the fix`, () => {
      const { status, stderr } = checkAdvisories(databaseWith(name, `>= ${version}`));
      assert.equal(status, 0, stderr);
    });
  }
});
