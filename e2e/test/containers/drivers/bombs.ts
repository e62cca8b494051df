import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { statfsSync } from "node:fs";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { tar } from "../../../../tools/src/image.ts";
import { pidOf } from "../../../src/faults/faults.ts";
import { busyboxImage } from "../../../src/images/images.ts";
import { until } from "../../../src/wait.ts";
import type { DriverNode } from "./driver-node.ts";

type Compress = (data: Uint8Array) => Buffer;

const PIECE = Buffer.alloc(8 << 20, "it is not much");
const PIECES = 128;
const MEMORY = 160 << 20;

const sha256 = (data: Uint8Array) => createHash("sha256").update(data).digest("hex");

/** The tar header of a file of `size` bytes. */
async function headerOf(name: string, size: number): Promise<Buffer> {
  const header = (await tar([{ path: name, content: Buffer.alloc(0) }])).subarray(0, 512);
  // a size too large for the octal field is written in binary
  if (size < 8 ** 11) header.write(size.toString(8).padStart(11, "0"), 124, "latin1");
  else {
    header.fill(0, 124, 136)[124] = 0x80;
    header.writeBigUInt64BE(BigInt(size), 128);
  }
  header.fill(" ", 148, 156);
  const sum = header.reduce((a, b) => a + b, 0);
  header.write(`${sum.toString(8).padStart(6, "0")}\0 `, 148, "latin1");
  return header;
}

/**
 * A small archive that expands to a gibibyte of files. Concatenated compressed pieces form a valid compressed
 * stream.
 */
async function bomb(compress: Compress): Promise<Buffer> {
  const piece = compress(PIECE);
  const names = Array.from({ length: PIECES }, (_, n) => `bomb${n}`);
  const files = names.map(async (name) => [compress(await headerOf(name, PIECE.length)), piece]);
  return Buffer.concat([...(await Promise.all(files)).flat(), compress(Buffer.alloc(1024))]);
}

/** Like {@link bomb}, with a single file. */
async function large(compress: Compress): Promise<Buffer> {
  const pieces = Array<Buffer>(PIECES).fill(compress(PIECE));
  return Buffer.concat([compress(await headerOf("bomb", PIECE.length * PIECES)), ...pieces]);
}

/** An image with this layer. Its digest is wrong, which would only be detected at the end of the layer. */
async function image(layer: Buffer): Promise<Buffer> {
  const diff = `sha256:${sha256(Buffer.from("bomb"))}`;
  const config = Buffer.from(JSON.stringify({ os: "linux", rootfs: { type: "layers", diff_ids: [diff] } }));
  const manifest = [{ Config: "config.json", RepoTags: ["bomb:1"], Layers: ["layer.tar"] }];
  return tar([
    { path: "layer.tar", content: layer },
    { path: "config.json", content: config },
    { path: "manifest.json", content: Buffer.from(JSON.stringify(manifest)) },
  ]);
}

/** Decompression bombs: they must be rejected before the disk is full, and use little memory. */
export function bombCases(node: DriverNode): void {
  const left = () => {
    const { bavail, bsize } = statfsSync(node.lab.dir);
    return bavail * bsize;
  };
  const peak = () => {
    const pid = pidOf(node.lab, "node1", "engine");
    const { stdout } = node.lab.exec("node1", ["grep", "VmHWM", `/proc/${pid}/status`]);
    return Number(/\d+/.exec(stdout)![0]) << 10;
  };
  const kinds: [string, Compress][] = [
    ["gzip", (data) => gzipSync(data, { level: 1 })],
    ["zstd", (data) => zstdCompressSync(data)],
  ];

  before(() => node.cli.ok("run", "-d", "--name", "target", "busybox", "sleep", "1000"));
  after(async () => {
    await node.cli.ok("rm", "-f", "target");
    assert.ok(peak() < MEMORY, `the engine has had ${peak() >> 20} MiB`);
  });

  for (const [kind, compress] of kinds) {
    it(`of ${kind} are refused by load, import and cp before the disk is full`, async () => {
      const layer = await bomb(compress);
      const [before, room] = [await node.inventory(), left()];
      const backAgain = () =>
        until("the room is back", async () => {
          // btrfs frees the space at its next commit
          execFileSync("sync", ["-f", node.lab.dir]);
          return room - left() < 128 << 20;
        });
      let least = room;
      const watch = setInterval(() => (least = Math.min(least, left())), 5);
      const work: [string[], Buffer][] = [
        [["load"], await image(layer)],
        [["load"], await large(compress)],
        [["import", "-", "bomb:2"], layer],
        [["cp", "-", "target:/tmp"], layer],
      ];
      try {
        for (const [args, input] of work) {
          await backAgain();
          const { code, stderr } = await node.cli.run(args, { input });
          assert.notEqual(code, 0, args.join(" "));
          assert.match(stderr, /no space left on device: .*reserved for Creel and other programs/);
          assert.deepEqual(await node.inventory(), before, args.join(" "));
        }
      } finally {
        clearInterval(watch);
      }
      assert.ok(least > 0, "something was left all the time");
      // as with dockerd, the files extracted so far stay, and are complete
      const sizes = await node.cli.ok(
        "exec",
        "target",
        "sh",
        "-c",
        "stat -c %s /tmp/bomb*; rm -r /tmp/*; ls -a /tmp",
      );
      assert.deepEqual(new Set(sizes.split("\n")), new Set([String(PIECE.length), ".", ".."]));
      await backAgain();
    });
  }

  it("of metadata are refused", async () => {
    const before = await node.inventory();
    const large = Buffer.alloc(64 << 20, " ");
    const config = Buffer.from("{}");
    const manifest = Buffer.from(JSON.stringify([{ Config: "large", RepoTags: ["bomb:1"], Layers: [] }]));
    for (const files of [
      [{ path: "manifest.json", content: large }],
      [{ path: "index.json", content: large }],
      [
        { path: "large", content: large },
        { path: "manifest.json", content: manifest },
      ],
      [{ path: "oci-layout", content: config }],
    ]) {
      const { code, stderr } = await node.cli.run(["load"], { input: gzipSync(await tar(files)) });
      assert.notEqual(code, 0);
      assert.match(stderr, /larger than \d+ bytes|neither manifest\.json nor index\.json/);
      assert.deepEqual(await node.inventory(), before);
    }
  });

  it("that declare a size larger than the disk are refused at once", async () => {
    const before = await node.inventory();
    const whole = await busyboxImage("huge:1");
    const header = await headerOf("huge", 2 ** 63 - 1024);
    for (const args of [["load"], ["import", "-", "huge:2"], ["cp", "-", "target:/tmp"]]) {
      const { code, stderr } = await node.cli.run(args, { input: Buffer.concat([header, whole]) });
      assert.notEqual(code, 0, args.join(" "));
      assert.match(stderr, /larger than the file system|ends in the middle/, args.join(" "));
      assert.deepEqual(await node.inventory(), before);
    }
  });
}
