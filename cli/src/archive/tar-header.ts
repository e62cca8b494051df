// Headers of POSIX tar archives. npm's tar libraries cannot carry names that are not UTF-8.
import { invalid } from "@creel/shared/errors";
import { decodeName, nameBytes } from "./file-names.ts";

/** Headers and contents are padded to this size. */
export const BLOCK = 512;

const TYPE_FLAGS = {
  file: "0",
  link: "1",
  symlink: "2",
  "character-device": "3",
  "block-device": "4",
  directory: "5",
  fifo: "6",
  pax: "x",
} as const;

/** The metadata of a file in an archive. */
export interface Header {
  name: string;
  type: keyof typeof TYPE_FLAGS;
  mode: number;
  uid: number;
  gid: number;
  mtime: Date;
  size?: number;
  linkname?: string;
  devmajor?: number;
  devminor?: number;
  /** The extended records that were read. */
  pax?: Record<string, string>;
}

/** The offset and length of each header field, keyed by its PAX name. */
const FIELDS = {
  path: [0, 100],
  mode: [100, 8],
  uid: [108, 8],
  gid: [116, 8],
  size: [124, 12],
  mtime: [136, 12],
  checksum: [148, 8],
  type: [156, 1],
  linkpath: [157, 100],
  magic: [257, 8],
  devmajor: [329, 8],
  devminor: [337, 8],
  prefix: [345, 155],
} as const;
type Field = keyof typeof FIELDS;

/** Other headers that describe the next entry: GNU tar's long name and long link target, and the global header. */
const OTHER_EXTENSIONS = ["L", "K", "g"];

const USTAR = "ustar";
const SPACE = 0x20;

/** The number of zeros after content of this size. */
export const paddingOf = (size: number): number => (BLOCK - (size % BLOCK)) % BLOCK;

/** The error for an archive that cannot be read. */
export const damagedArchiveError = (reason: string): Error => invalid(`the archive is damaged: ${reason}`);

function checksumOf(block: Buffer): number {
  const [start, length] = FIELDS.checksum;
  let sum = 0;
  for (let at = 0; at < BLOCK; at++) sum += at >= start && at < start + length ? SPACE : (block[at] ?? 0);
  return sum;
}

/** Encodes a header block, preceded by a PAX extended header if any value does not fit. */
export function encodeHeader(header: Header): Buffer {
  const block = Buffer.allocUnsafe(BLOCK).fill(0);
  const records: Buffer[] = [];
  function setText(field: Field, value: string): void {
    const [start, length] = FIELDS[field];
    const bytes = nameBytes(value);
    if (bytes.length > length) records.push(encodeRecord(field, bytes));
    // Use a placeholder: truncation could leave a trailing slash, which some readers treat as a directory.
    block.set(bytes.length > length ? Buffer.from("PaxHeader") : bytes, start);
  }
  function setNumber(field: Field, value = 0): void {
    const [start, length] = FIELDS[field];
    const fits = value >= 0 && value < 8 ** (length - 1);
    if (!fits) records.push(encodeRecord(field, Buffer.from(String(value))));
    block.write((fits ? value : 0).toString(8).padStart(length - 1, "0"), start);
  }
  setText("path", header.name);
  setText("linkpath", header.linkname ?? "");
  setText("type", TYPE_FLAGS[header.type]);
  setText("magic", `${USTAR}\x0000`);
  for (const field of ["mode", "uid", "gid", "size", "devmajor", "devminor"] as const)
    setNumber(field, header[field]);
  setNumber("mtime", Math.floor(header.mtime.getTime() / 1000));
  setNumber("checksum", checksumOf(block));
  if (records.length === 0) return block;
  const content = Buffer.concat(records);
  const size = content.length;
  const extended = encodeHeader({
    name: "PaxHeader",
    type: "pax",
    mode: 0,
    uid: 0,
    gid: 0,
    mtime: new Date(0),
    size,
  });
  return Buffer.concat([extended, content, Buffer.alloc(paddingOf(size)), block]);
}

/** `LENGTH KEY=VALUE\n`, where the length includes its own digits. */
function encodeRecord(key: string, value: Buffer): Buffer {
  const rest = ` ${key}=\n`.length + value.length;
  const length = rest + String(rest + String(rest).length).length;
  return Buffer.concat([Buffer.from(`${length} ${key}=`), value, Buffer.from("\n")]);
}

/** Reads the content of an extended header of any format, as PAX records. A global header is ignored. */
export function decodeExtension(block: Buffer, content: Buffer): Record<string, string> {
  const flag = block.toString("latin1", FIELDS.type[0], FIELDS.type[0] + 1);
  if (flag === TYPE_FLAGS.pax) return decodeRecords(content);
  if (flag === "g") return {};
  return { [flag === "L" ? "path" : "linkpath"]: decodeName(content).replace(/\0$/, "") };
}

function decodeRecords(content: Buffer): Record<string, string> {
  const records: [string, string][] = [];
  for (let rest = content; rest.length > 0; ) {
    const [space, equals] = [rest.indexOf(" "), rest.indexOf("=")];
    const length = Number(rest.toString("latin1", 0, space));
    if (!(space > 0 && space < equals && equals < length && length <= rest.length))
      throw damagedArchiveError("an extended header cannot be read");
    records.push([
      rest.toString("utf8", space + 1, equals),
      decodeName(rest.subarray(equals + 1, length - 1)),
    ]);
    rest = rest.subarray(length);
  }
  return Object.fromEntries(records);
}

/** Reads a header block. The records of the extended header before it override its fields. */
export function decodeHeader(block: Buffer, pax: Record<string, string>): Header & { size: number } {
  const bytesOf = (field: Field): Buffer => block.subarray(FIELDS[field][0]).subarray(0, FIELDS[field][1]);
  function text(field: Field): string {
    const bytes = bytesOf(field);
    const end = bytes.indexOf(0);
    return decodeName(end < 0 ? bytes : bytes.subarray(0, end));
  }
  function number(field: Field): number {
    const bytes = bytesOf(field);
    // with the highest bit set, the other bits are a signed binary number
    const inBlock =
      bytes.readUInt8() & 0x80
        ? BigInt.asIntN(bytes.length * 8 - 1, BigInt(`0x${bytes.toString("hex")}`))
        : `0o0${text(field).trim()}`;
    const value = Math.floor(Number(pax[field] ?? inBlock));
    if (!Number.isSafeInteger(value) || (value < 0 && field !== "mtime"))
      throw damagedArchiveError(`invalid ${field} in a header`);
    return value;
  }
  if (number("checksum") !== checksumOf(block)) throw damagedArchiveError("wrong checksum in a header");
  const prefix = text("magic") === USTAR ? text("prefix") : "";
  const name = pax.path ?? (prefix ? `${prefix}/${text("path")}` : text("path"));
  const flag = OTHER_EXTENSIONS.includes(text("type")) ? TYPE_FLAGS.pax : text("type") || TYPE_FLAGS.file;
  const type = (Object.keys(TYPE_FLAGS) as Header["type"][]).find((each) => TYPE_FLAGS[each] === flag);
  if (type === undefined) throw damagedArchiveError(`${name} has the unknown type ${flag}`);
  return {
    name,
    type,
    mode: number("mode") & 0o7777,
    uid: number("uid"),
    gid: number("gid"),
    mtime: new Date(number("mtime") * 1000),
    size: type === "file" || type === "pax" ? number("size") : 0,
    linkname: pax.linkpath ?? text("linkpath"),
    devmajor: number("devmajor"),
    devminor: number("devminor"),
    pax,
  };
}
