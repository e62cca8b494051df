// A context as a file, in the format of `docker context export`: meta.json and tls/docker/*.pem, in a tar or zip archive.
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { inflateRawSync } from "node:zlib";
import { invalid } from "@creel/shared/errors";
import { jsonOf, pemOf } from "@creel/shared/text";
import { readTar, writeTar } from "../archive/tar.ts";
import { paddingOf } from "../archive/tar-header.ts";
import { type Certificates, type StoredContext, TLS_FILES } from "./contexts.ts";

/** Docker's limit for a context's file. */
export const MAX_ARCHIVE = 10 << 20;

/** Makes the tar archive of a context. */
export function packContext(context: StoredContext, tls: Certificates): Promise<Buffer> {
  const files = Object.entries(TLS_FILES).flatMap(([kind, file]) => {
    const pem = tls[kind as keyof Certificates];
    return pem === undefined ? [] : { name: `tls/docker/${file}`, pem };
  });
  return buffer(
    writeTar(async (sink) => {
      const add = (
        name: string,
        type: "file" | "directory",
        mode: number,
        content: Buffer = Buffer.alloc(0),
      ): Promise<void> => sink({ name, type, mode, uid: 0, gid: 0, mtime: new Date() }, content);
      await add("meta.json", "file", 0o644, Buffer.from(JSON.stringify(context)));
      if (files.length > 0) for (const name of ["tls", "tls/docker"]) await add(name, "directory", 0o700);
      for (const { name, pem } of files) await add(name, "file", 0o600, pem);
    }),
  );
}

/** Reads a context's archive. `source` names it in errors. */
export async function unpackContext(
  data: Buffer,
  source: string,
): Promise<{ context: StoredContext; tls: Certificates }> {
  const notContext = (why: string): Error =>
    invalid(
      `${source} is not a context file (${why}): create one with creel context export or creel user add`,
    );
  const files = await (data.toString("latin1", 0, 2) === "PK" ? zipFiles : tarFiles)(data).catch(() => {
    throw notContext("not a complete tar or zip archive");
  });
  const meta = files.get("meta.json");
  if (meta === undefined) throw notContext("it has no meta.json");
  const context = jsonOf(meta, `${source}: meta.json`) as StoredContext | null;
  if (typeof context?.Endpoints?.docker?.Host !== "string") throw notContext("it specifies no host");
  const tls: Certificates = {};
  for (const [kind, file] of Object.entries(TLS_FILES)) {
    const found = files.get(`tls/docker/${file}`);
    if (found !== undefined) tls[kind as keyof Certificates] = pemOf(found);
  }
  return { context: { ...context, Metadata: context.Metadata ?? {} }, tls };
}

async function tarFiles(data: Buffer): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>();
  // docker does not pad the last block.
  const padded = Buffer.concat([data, Buffer.alloc(paddingOf(data.length))]);
  for await (const [{ name }, content] of readTar(Readable.from([padded])))
    files.set(name.replace(/^\.\//, ""), await buffer(content));
  if ([...files.values()].some((text) => text.at(-1) === 0)) throw invalid("the last file is truncated");
  return files;
}

/** Reads a zip archive through its central directory. */
async function zipFiles(data: Buffer): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>();
  const end = data.lastIndexOf("PK\x05\x06");
  let at = data.readUInt32LE(end + 16);
  for (let left = Math.min(data.readUInt16LE(end + 10), 64); left > 0; left--) {
    const nameEnd = at + 46 + data.readUInt16LE(at + 28);
    const header = data.readUInt32LE(at + 42);
    const start = header + 30 + data.readUInt16LE(header + 26) + data.readUInt16LE(header + 28);
    const stored = data.subarray(start, start + data.readUInt32LE(at + 20));
    const deflated = data.readUInt16LE(at + 10) === 8;
    files.set(
      data.toString("utf8", at + 46, nameEnd),
      deflated ? inflateRawSync(stored, { maxOutputLength: 1 << 20 }) : stored,
    );
    at = nameEnd + data.readUInt16LE(at + 30) + data.readUInt16LE(at + 32);
  }
  return files;
}
