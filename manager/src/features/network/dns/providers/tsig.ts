// Signatures of DNS messages with a shared key (RFC 8945).
import { createHmac, timingSafeEqual } from "node:crypto";
import type { Millis } from "@creel/shared";
import packet from "dns-packet";

const HEADER_BYTES = 12;
const ADDITIONAL_COUNT = 10;
const TYPE_TSIG = 250;
const CLASS_ANY = 255;
const FUDGE_SECONDS = 300;
const ERRORS: Record<number, string> = {
  16: "the TSIG secret is wrong (BADSIG)",
  17: "the name server does not accept this TSIG key or algorithm for the zone (BADKEY)",
  18: "the clocks of the manager and the name server differ (BADTIME)",
};

interface Codec<T> {
  encode(value: T): Buffer;
  /** `bytes` is the number of bytes that the last call consumed. */
  decode: ((message: Buffer, offset: number) => T) & { bytes: number };
}
/** The package exports these, but its types lack them. */
const codecs = packet as unknown as {
  name: Codec<string>;
  question: Codec<unknown>;
  answer: Codec<{ type: string; data: Buffer }>;
};

/** A key shared with the name server. */
export interface TsigKey {
  name: string;
  /** Such as `hmac-sha256`. */
  algorithm: string;
  secret: Buffer;
}

function uint(value: number, bytes = 2): Buffer {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntBE(value, 0, bytes);
  return buffer;
}

const wireName = (name: string): Buffer => codecs.name.encode(name.toLowerCase());

/** Prefixes the bytes with their length. */
export const withLength = (bytes: Buffer): Buffer => Buffer.concat([uint(bytes.length), bytes]);

function withMoreAdditionals(message: Buffer, more: number): Buffer {
  const copy = Buffer.from(message);
  copy.writeUInt16BE(copy.readUInt16BE(ADDITIONAL_COUNT) + more, ADDITIONAL_COUNT);
  return copy;
}

function macOf({ name, algorithm, secret }: TsigKey, signed: Buffer[], timers: Buffer): Buffer {
  const [, hash] = /^hmac-(md5|sha(?:1|224|256|384|512))(?:\.|$)/i.exec(algorithm) ?? [];
  if (!hash) throw new Error(`the TSIG algorithm ${algorithm} is not supported: use hmac-sha256`);
  // the zeros are the TTL, and the error with the length of its data
  const variables = [wireName(name), uint(CLASS_ANY), uint(0, 4), wireName(algorithm), timers, uint(0, 4)];
  return createHmac(hash, secret)
    .update(Buffer.concat([...signed, ...variables]))
    .digest();
}

/** Appends a signature. `verify` throws unless a response is signed for this very request. */
export function sign(
  message: Buffer,
  key: TsigKey,
  now: Millis,
): { request: Buffer; verify(response: Buffer): void } {
  const timers = Buffer.concat([uint(Math.floor(now / 1000), 6), uint(FUDGE_SECONDS)]);
  const mac = withLength(macOf(key, [message], timers));
  const data = Buffer.concat([wireName(key.algorithm), timers, mac, message.subarray(0, 2), uint(0, 4)]);
  const record = [wireName(key.name), uint(TYPE_TSIG), uint(CLASS_ANY), uint(0, 4), withLength(data)];
  return {
    request: Buffer.concat([withMoreAdditionals(message, 1), ...record]),
    verify: (response) => verify(response, key, mac),
  };
}

function verify(response: Buffer, key: TsigKey, requestMac: Buffer): void {
  const { data, offset } = signatureOf(response);
  codecs.name.decode(data, 0);
  const fields = data.subarray(codecs.name.decode.bytes);
  const timers = fields.subarray(0, 8);
  const mac = fields.subarray(10, 10 + fields.readUInt16BE(8));
  const error = fields.readUInt16BE(12 + mac.length);
  if (error !== 0) throw new Error(ERRORS[error] ?? `the name server reports the TSIG error ${error}`);
  const expected = macOf(key, [requestMac, withMoreAdditionals(response.subarray(0, offset), -1)], timers);
  if (mac.length !== expected.length || !timingSafeEqual(mac, expected))
    throw new Error("the name server's response has a wrong signature");
}

function signatureOf(response: Buffer): { data: Buffer; offset: number } {
  let offset = HEADER_BYTES;
  for (let questions = response.readUInt16BE(4); questions > 0; questions--) {
    codecs.question.decode(response, offset);
    offset += codecs.question.decode.bytes;
  }
  while (offset < response.length) {
    const { type, data } = codecs.answer.decode(response, offset);
    const end = offset + codecs.answer.decode.bytes;
    if (type === "TSIG" && end === response.length) return { data, offset };
    offset = end;
  }
  throw new Error("the name server's response is not signed: check that it has this zone and TSIG key");
}
