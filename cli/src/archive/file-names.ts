// File names on Linux are bytes. In a name that is not UTF-8, each byte from 0x80 is kept as a lone surrogate.
import { isUtf8 } from "node:buffer";
import { readdirSync } from "node:fs";

const SURROGATES = 0xdc00;
const ESCAPED_BYTE = /([\udc80-\udcff])/u;

/** Decodes a path losslessly; {@link nameBytes} is the inverse. */
export function decodeName(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString();
  // Decode each component separately, so that a directory has the same name in every path.
  return bytes.toString("latin1").replace(/[^/]+/g, (part) => {
    const raw = Buffer.from(part, "latin1");
    if (isUtf8(raw)) return raw.toString();
    return part.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(SURROGATES + byte.charCodeAt(0)));
  });
}

/** The bytes of a path, for an archive or for node:fs. */
export function nameBytes(name: string): Buffer {
  if (name.isWellFormed()) return Buffer.from(name);
  const parts = name.split(ESCAPED_BYTE);
  return Buffer.concat(
    parts.map((part, i) => (i % 2 ? Buffer.of(part.charCodeAt(0) - SURROGATES) : Buffer.from(part))),
  );
}

/** A path for node:fs, which is faster with strings. */
export function fsPath(name: string): string | Buffer {
  return name.isWellFormed() ? name : nameBytes(name);
}

/** The names in a directory. */
export function namesIn(directory: string): string[] {
  const names = readdirSync(fsPath(directory));
  // Node replaces bytes that are not UTF-8 by this character.
  if (!names.some((name) => name.includes("\uFFFD"))) return names;
  return readdirSync(fsPath(directory), "buffer").map(decodeName);
}
