import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { systemClock } from "@creel/shared";
import { parsePrivateKeys } from "../src/docker/certificates.ts";
import { findDatabase } from "../src/docker/files.ts";
import { fingerprintOf } from "../src/stacks/path-content.ts";
import { patchFile } from "../src/volumes/patch.ts";

describe("the files of a migration", function () {
  this.timeout(120_000);
  let dir: string;
  beforeEach(() => {
    dir = fs.mkdtempSync(join(tmpdir(), "creel-"));
  });
  afterEach(() => fs.rmSync(dir, { recursive: true }));
  const write = (name: string, data: string | Buffer = "") => {
    fs.mkdirSync(dirname(join(dir, name)), { recursive: true });
    fs.writeFileSync(join(dir, name), data);
    return join(dir, name);
  };
  const patch = (name: string) =>
    patchFile(
      { signal: new AbortController().signal, clock: systemClock },
      join(dir, "from"),
      join(dir, "to"),
      name,
    );

  it("a large file's copy gets its changes, its size and its time", async () => {
    const copy = write("to/table", Buffer.alloc(9e6, "abc"));
    for (const size of [9e6, 10_000_001, 8_500_003]) {
      const data = Buffer.alloc(size, "abc")
        .fill(size % 251, 500_000, 600_000)
        .fill(0, size - 1)
        .fill(size % 7, 0, 1);
      const source = write("from/table", data);
      assert.ok(await patch("table"));
      assert.ok(fs.readFileSync(copy).equals(data));
      assert.equal(
        fs.statSync(copy, { bigint: true }).mtimeNs,
        fs.statSync(source, { bigint: true }).mtimeNs,
      );
    }
  });

  it("patching does not follow a link to another file", async () => {
    const other = write("outside/table", Buffer.alloc(9e6, "kept"));
    for (const name of ["from/sub/table", "from/hard", "to/x"]) write(name, Buffer.alloc(9e6));
    fs.symlinkSync(dirname(other), join(dir, "to/sub"));
    assert.equal(await patch("sub/table"), false);
    fs.linkSync(other, join(dir, "to/hard"));
    assert.equal(await patch("hard"), false);
  });

  it("a database is found in a subdirectory, and uploads or logs are not mistaken for one", async () => {
    for (const name of ["uploads/Thumbs.db", "uploads/app.log", "pg/18/docker/PG_VERSION"]) write(name, "x");
    const sqlite = write("app/gitea.db", "SQLite format 3\0");
    const found = await Promise.all(["uploads", "pg", "app"].map((name) => findDatabase(join(dir, name))));
    assert.deepEqual(found, [undefined, join(dir, "pg/18/docker"), sqlite]);
  });

  it("a folder with only placeholders counts as empty", async () => {
    for (const name of ["empty/.gitkeep", "empty/lost+found/x", "full/photo"]) write(name);
    const [missing, empty, full] = await Promise.all(
      ["missing", "empty", "full"].map((name) => fingerprintOf(join(dir, name))),
    );
    assert.deepEqual([missing, empty, Boolean(full)], [undefined, "", true]);
  });

  it("keys are read from PEM files with any line ends, and from Traefik's acme.json", () => {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    const pem = String(privateKey.export({ type: "sec1", format: "pem" }));
    const traefik = JSON.stringify({ le: { Certificates: [{ key: btoa(pem) }, { key: "AAAA" }] } }, null, 2);
    for (const text of [pem, `\ufeff${pem.replaceAll("\n", "\r\n")}`, traefik])
      assert.deepEqual(
        parsePrivateKeys(text).map((key) => key.equals(privateKey)),
        [true],
      );
  });
});
