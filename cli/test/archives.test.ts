import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { packContext, unpackContext } from "../src/config/context-archive.ts";
import { readPackage } from "../src/machines/package.ts";

describe("the archive of a context", () => {
  const context = { Name: "prod", Metadata: {}, Endpoints: { docker: { Host: "unix:///p.sock" } } };

  it("is read by tar, and by the client without its last padding", async () => {
    const archive = await packContext(context, { ca: Buffer.from("authority") });
    const names = execFileSync("tar", ["-t"], { input: archive, encoding: "utf8" });
    assert.equal(names, "meta.json\ntls\ntls/docker\ntls/docker/ca.pem\n");
    const end = archive.indexOf("authority") + "authority".length;
    const found = await unpackContext(archive.subarray(0, end), "file");
    assert.deepEqual([found.context, String(found.tls.ca)], [context, "authority"]);
    await assert.rejects(unpackContext(archive.subarray(0, end - 1), "file"), /not a complete tar/);
  });
});

describe("a node package as a tarball", () => {
  const manifest = JSON.stringify({ name: "creel", version: "1.2.3", cpu: ["x64"] });
  let dir = "";
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-cli-"));
    mkdirSync(join(dir, "package"));
    writeFileSync(join(dir, "package/package.json"), manifest);
    writeFileSync(join(dir, "package", "long".repeat(40)), "12345");
  });
  after(() => rmSync(dir, { recursive: true }));

  for (const options of [["--format=gnu"], ["--format=pax", "--pax-option=comment=global"]])
    it(`is read with ${options.join(" ")}, unless it is truncated`, async () => {
      const data = execFileSync("tar", [...options, "-czC", dir, "package"]);
      const { version, neededBytes } = await readPackage("file", data);
      assert.deepEqual([version, neededBytes], ["1.2.3", data.length + manifest.length + 5]);
      await assert.rejects(readPackage("file", data.subarray(0, 100)), /not a complete Creel node package/);
    });
});
