import { execFileSync } from "node:child_process";
import { createCipheriv } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { busyboxFiles } from "../../../e2e/src/images/images.ts";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";

export const LARGE_BYTES = 200_000_000;
export const MANY_FILES = 20_000;
export const MANY_LINES = 500_000;

/** Bytes that do not compress, and are the same in each run. */
const noise = (length: number): Buffer =>
  createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(length));

/** The line of a log that has this number, from 1. */
export const logLine = (number: number): string =>
  `line ${String(number).padStart(6, "0")} GET /articles/index.html 200 1432 0.004\n`;

function manyFiles(): ImageFile[] {
  const bytes = noise(MANY_FILES * 1000);
  return Array.from({ length: MANY_FILES }, (_, i) => [
    ...(i % 100 === 0 ? [{ path: `d${i / 100}/` }] : []),
    { path: `d${Math.floor(i / 100)}/f${i}`, content: bytes.subarray(i * 1000, (i + 1) * 1000) },
  ]).flat();
}

/** Each image has a layer of its own, so that loading or removing one does all of the work. */
const image = (name: string, files: () => ImageFile[]) => (): Promise<Buffer> =>
  buildImage({
    tag: `${name}:latest`,
    files: [...busyboxFiles(), { path: "name", content: Buffer.from(name) }, ...files()],
    cmd: ["/bin/sh"],
  });

const largeFile = (): ImageFile[] => [{ path: "large", content: noise(LARGE_BYTES) }];

const CONTENTS = {
  small: () => noise(1000),
  large: () => noise(LARGE_BYTES),
  lines: () => Array.from({ length: MANY_LINES }, (_, i) => logLine(i + 1)).join(""),
  tree: manyFiles,
  "base.tar": image("base", () => []),
  "small.tar": image("small", () => []),
  "files.tar": image("files", manyFiles),
  "large.tar": image("large", largeFile),
  "saved.tar": image("saved", largeFile),
};

export type Input = keyof typeof CONTENTS;

/** The files that both sides read. Each is written when a row first needs it. */
export class Inputs {
  readonly dir: string;
  readonly #written = new Set<Input>();
  readonly #checksums = new Map<Input, string>();

  constructor(dir: string) {
    this.dir = dir;
    mkdirSync(dir);
  }

  async path(name: Input): Promise<string> {
    const path = join(this.dir, name);
    if (this.#written.has(name)) return path;
    const made = await CONTENTS[name]();
    for (const file of Array.isArray(made) ? made : [{ path: "", content: made }]) {
      if (file.content === undefined) continue;
      mkdirSync(dirname(join(path, file.path)), { recursive: true });
      writeFileSync(join(path, file.path), file.content);
    }
    this.#written.add(name);
    return path;
  }

  async read(name: Input): Promise<Buffer> {
    return readFileSync(await this.path(name));
  }

  /** What `cksum` prints for the file on its standard input. */
  async checksum(name: Input): Promise<string> {
    const sum =
      this.#checksums.get(name) ?? execFileSync("cksum", { input: await this.read(name), encoding: "utf8" });
    this.#checksums.set(name, sum);
    return sum;
  }
}
