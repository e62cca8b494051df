import { createHash, timingSafeEqual } from "node:crypto";
import { CreelError, type Random } from "@creel/shared";

const PREFIX = "SWMTKN-1";
const DIGEST_LENGTH = 50;
const SECRET_LENGTH = 25;
const SECRET_BYTES = 16;
const TOKEN_PATTERN = new RegExp(`^${PREFIX}-([0-9a-z]{${DIGEST_LENGTH}})-([0-9a-z]{${SECRET_LENGTH}})$`);

function base36(bytes: Uint8Array, length: number): string {
  return BigInt(`0x${Buffer.from(bytes).toString("hex")}`)
    .toString(36)
    .padStart(length, "0");
}

/** SHA-256 of the root certificate (PEM) in base 36, as join tokens contain it. */
export function rootDigest(root: Uint8Array): string {
  return base36(createHash("sha256").update(root).digest(), DIGEST_LENGTH);
}

/** A new join token in Docker's format: the digest of the root and a 128-bit secret. */
export function newToken(root: Uint8Array, random: Random): string {
  return `${PREFIX}-${rootDigest(root)}-${base36(random.bytes(SECRET_BYTES), SECRET_LENGTH)}`;
}

/** The digest of the root in a join token; throws `invalid_token` if the text is not a token. */
export function pinnedDigest(token: string): string {
  const digest = TOKEN_PATTERN.exec(token.trim())?.[1];
  if (digest === undefined) throw new CreelError("invalid_token");
  return digest;
}

/** Compares two tokens in constant time. */
export function sameToken(a: string, b: string): boolean {
  const digest = (text: string) => createHash("sha256").update(text).digest();
  return a !== "" && timingSafeEqual(digest(a), digest(b));
}
