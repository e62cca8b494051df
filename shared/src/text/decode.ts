/**
 * Decodes a text file: UTF-8, or UTF-16 with a byte-order mark. `valid` is false if bytes had to be replaced by U+FFFD. A file that
 * has CR as its only line break gets LF.
 */
export function decodeText(data: Uint8Array | string): { text: string; valid: boolean } {
  const { text, valid } = decode(data);
  return { text: text.includes("\n") ? text : text.replaceAll("\r", "\n"), valid };
}

function decode(data: Uint8Array | string): { text: string; valid: boolean } {
  if (typeof data === "string") return { text: data.replace(/^\uFEFF/, ""), valid: true };
  const encoding = encodingOf(data);
  try {
    return { text: new TextDecoder(encoding, { fatal: true }).decode(data), valid: true };
  } catch {
    // reported to the caller through `valid`
    return { text: new TextDecoder(encoding).decode(data), valid: false };
  }
}

function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}
