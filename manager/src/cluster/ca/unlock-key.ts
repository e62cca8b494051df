import { invalid, type Random } from "@creel/shared";

const PREFIX = "SWMKEY-1-";
const BYTES = 32;

/** A new unlock key in Docker's format; managers encrypt the keys on their disks with it. */
export function newUnlockKey(random: Random): string {
  return (
    PREFIX +
    Buffer.from(random.bytes(BYTES))
      .toString("base64")
      .replace(/={1,2}$/, "")
  );
}

/** The 32 bytes of an unlock key; throws `invalid_parameter` if the text is not one. */
export function parseUnlockKey(text: string): Uint8Array {
  const [, digits] = /^SWMKEY-1-([A-Za-z0-9+/]{43})$/.exec(text.trim()) ?? [];
  if (digits === undefined)
    throw invalid("invalid unlock key: an unlock key is SWMKEY-1- followed by 43 characters");
  return Buffer.from(digits, "base64");
}
