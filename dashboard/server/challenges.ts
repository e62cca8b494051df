// WebAuthn challenges are signed instead of stored, so any manager can check one, and unauthenticated
// requests write nothing.
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";

export const CHALLENGE_MS = 5 * 60_000;
/** Two numbers of 6 bytes, and 20 random bytes. */
const CONTENT_BYTES = 32;

const sign = (key: string, content: Uint8Array) => createHmac("sha256", key).update(content).digest();

/** `index` is the version of the cluster's state. */
export function newChallenge(key: string, index: number, now: number): Uint8Array<ArrayBuffer> {
  const content = randomBytes(CONTENT_BYTES);
  content.writeUIntBE(index, 0, 6);
  content.writeUIntBE(Math.floor(now + CHALLENGE_MS), 6, 6);
  return new Uint8Array(Buffer.concat([content, sign(key, content)]));
}

/**
 * Whether a challenge in base64url is ours, has not expired, and is newer than the last change of a login. Since logging in
 * changes the login, a response is accepted only once.
 */
export function isFreshChallenge(key: string, challenge: string, loginVersion: number, now: number): boolean {
  const bytes = Buffer.from(challenge, "base64url");
  const [content, signature] = [bytes.subarray(0, CONTENT_BYTES), bytes.subarray(CONTENT_BYTES)];
  const expected = sign(key, content);
  if (signature.length !== expected.length || !timingSafeEqual(signature, expected)) return false;
  return content.readUIntBE(0, 6) >= loginVersion && content.readUIntBE(6, 6) > now;
}
