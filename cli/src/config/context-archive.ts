// A context as a file, in the format of `docker context export`: meta.json and tls/docker/*.pem, in a tar or zip archive.
import { buffer } from "node:stream/consumers";
import { inflateRawSync } from "node:zlib";
import { invalid } from "@creel/shared/errors";
import { jsonOf, pemOf } from "@creel/shared/text";
import { extract, pack } from "tar-stream";
import { type Certificates, type StoredContext, TLS_FILES } from "./contexts.ts";

/** Docker's limit for a context's file. */
export const MAX_ARCHIVE = 10 << 20;

/** Makes the tar archive of a context. */
export function packContext(context: StoredContext, tls: Certificates): Promise<Buffer> {
  const archive = pack();
  archive.entry({ name: "meta.json", mode: 0o644 }, JSON.stringify(context));
  const files = Object.entries(TLS_FILES).filter(([kind]) => tls[kind as keyof Certificates] !== undefined);
  if (files.length > 0)
    for (const name of ["tls", "tls/docker"]) archive.entry({ name, type: "directory", mode: 0o700 });
  for (const [kind, file] of files)
    archive.entry({ name: `tls/docker/${file}`, mode: 0o600 }, tls[kind as keyof Certificates]!);
  archive.finalize();
  return buffer(archive as AsyncIterable<Buffer>);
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
  const entries = extract();
  // docker does not pad the last block.
  entries.end(Buffer.concat([data, Buffer.alloc((512 - (data.length % 512)) % 512)]));
  for await (const entry of entries)
    files.set(entry.header.name.replace(/^\.\//, ""), await buffer(entry as AsyncIterable<Buffer>));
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
