import { open } from "node:fs/promises";
import { ByteReader } from "../../../archive/tar.ts";
import { damagedArchiveError, type Header, paddingOf } from "../../../archive/tar-header.ts";

const MAX_EXTENTS = 1 << 20;

/** Name and size of a sparse file. Its archive entry has another name, and contains only the data. */
export interface SparseFile {
  name: string;
  size: number;
}

/** Reads the header of a sparse file in GNU tar's format 1.0; undefined for other entries. */
export function sparseFile(header: Header): SparseFile | undefined {
  const { pax } = header;
  if (pax?.["GNU.sparse.major"] !== "1" || pax["GNU.sparse.minor"] !== "0") return undefined;
  return { name: pax["GNU.sparse.name"] ?? header.name, size: Number(pax["GNU.sparse.realsize"]) };
}

/** Writes a sparse file. The entry contains a map of the file's extents, followed by their data. */
export async function writeSparse(content: AsyncIterable<Buffer>, path: Buffer, size: number): Promise<void> {
  const source = new ByteReader(content);
  const file = await open(path, "wx", 0o600);
  try {
    const count = await readNumber(source);
    if (count > MAX_EXTENTS) throw invalidMap();
    const extents: [offset: number, length: number][] = [];
    for (let n = 0; n < count; n++) extents.push([await readNumber(source), await readNumber(source)]);
    await source.skip(paddingOf(source.position));
    for (let [offset, length] of extents) {
      if (offset + length > size) throw invalidMap();
      for await (const part of source.stream(length)) {
        await file.write(part, 0, part.length, offset);
        offset += part.length;
      }
    }
    await file.truncate(size);
  } finally {
    await file.close();
  }
}

const invalidMap = (): Error => damagedArchiveError("the map of a sparse file cannot be read");

/** Reads a line with a number. */
async function readNumber(source: ByteReader): Promise<number> {
  let digits = "";
  for (;;) {
    const letter = (await source.read(1)).toString();
    if (letter === "\n") return Number(digits);
    digits += letter;
    if (!/^\d{1,16}$/.test(digits)) throw invalidMap();
  }
}
