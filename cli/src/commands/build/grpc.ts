// A minimal gRPC codec for build sessions. Loading @grpc/grpc-js would slow down CLI startup.
import type { IncomingHttpHeaders } from "node:http2";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

const PREFIX_BYTES = 5;

/** The fields of a protobuf message by their numbers. */
export type Fields = Record<number, Uint8Array | number | bigint | undefined>;

/** The server side of a gRPC call. */
export interface Call {
  headers: IncomingHttpHeaders;
  requests: AsyncGenerator<Fields>;
  /** Resolves when the connection can accept more data. */
  send(messages: Fields[]): Promise<void>;
}

/** Encodes a message of bytes and integers. */
export function encode(fields: Fields): Uint8Array {
  const writer = new BinaryWriter();
  for (const [number, value] of Object.entries(fields)) {
    if (typeof value === "object") writer.tag(Number(number), WireType.LengthDelimited).bytes(value);
    else if (value) writer.tag(Number(number), WireType.Varint).int64(value);
  }
  return writer.finish();
}

/** Decodes a message. Integers are bigints, and absent if they are 0. */
export function decode(message: Uint8Array): Fields {
  const fields: Fields = {};
  for (const reader = new BinaryReader(message); reader.pos < reader.len; ) {
    const [number, type] = reader.tag();
    if (type === WireType.Varint) fields[number] = BigInt(reader.int64());
    else if (type === WireType.LengthDelimited) fields[number] = reader.bytes();
    else reader.skip(type);
  }
  return fields;
}

/** A field of bytes or text; empty if it is absent. */
export function bytesOf(field: Fields[number]): Buffer {
  return typeof field === "object" ? Buffer.from(field) : Buffer.alloc(0);
}

/** Encodes messages with gRPC's length prefix. */
export function framed(messages: Fields[]): Buffer {
  return Buffer.concat(
    messages.map(encode).flatMap((message) => {
      const prefix = Buffer.alloc(PREFIX_BYTES);
      prefix.writeUInt32BE(message.length, 1);
      return [prefix, message];
    }),
  );
}

/** Decodes a stream of length-prefixed messages. */
export async function* messagesOf(stream: AsyncIterable<Buffer>): AsyncGenerator<Fields> {
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of stream) {
    pending = Buffer.concat([pending, chunk]);
    while (pending.length >= PREFIX_BYTES) {
      const end = PREFIX_BYTES + pending.readUInt32BE(1);
      if (pending.length < end) break;
      yield decode(pending.subarray(PREFIX_BYTES, end));
      pending = pending.subarray(end);
    }
  }
}
