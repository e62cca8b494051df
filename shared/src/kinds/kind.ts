import type { ObjectWrite, WriteObjects } from "../gen/creel/cluster/v1/control.ts";
import type { Meta } from "../gen/creel/cluster/v1/objects.ts";

/** The fields of every stored message. The store sets `meta`. */
export interface Stored {
  id: string;
  meta: Meta | undefined;
}

/** An object as it is read from the store. */
export type WithMeta<T> = T & { meta: Meta };

/** As `ifVersion`: the object must not exist yet. */
export const ABSENT = -1;

/**
 * A kind of object that the managers store. The store keeps the encoded bytes, so a manager preserves kinds and fields that it
 * does not know. A write with `ifVersion` fails with `out_of_sequence` unless the object has that version.
 */
export interface Kind<T extends Stored> {
  /** Persisted, so it must never change. */
  readonly name: string;
  decode(bytes: Uint8Array): T;
  put(object: T, ifVersion?: number): ObjectWrite & { value: Buffer };
  remove(id: string, ifVersion?: number): ObjectWrite;
}

/** The objects of one kind in a view of the store. They are frozen. */
export interface Objects<T extends Stored> {
  readonly size: number;
  get(id: string): WithMeta<T> | undefined;
  list(): WithMeta<T>[];
}

interface Codec<T> {
  encode(message: T): { finish(): Uint8Array };
  decode(bytes: Uint8Array): T;
}

/** Defines a kind by its name and its generated protobuf message. */
export function defineKind<T extends Stored>(name: string, codec: Codec<T>): Kind<T> {
  return {
    name,
    decode: (bytes) => codec.decode(bytes),
    put(object, ifVersion = 0) {
      const value = Buffer.from(codec.encode({ ...object, meta: undefined }).finish());
      return { kind: name, id: object.id, value, ifVersion };
    },
    remove: (id, ifVersion = 0) => ({ kind: name, id, value: undefined, ifVersion }),
  };
}

/** Combines writes into one atomic action, usable by a loop or controller, or as a request to `control`. */
export function write(writes: ObjectWrite[]): { kind: { $case: "writeObjects"; value: WriteObjects } } {
  return { kind: { $case: "writeObjects", value: { writes } } };
}

/** Like {@link write}, but returns no action if there is nothing to write. */
export function writeIfAny(writes: ObjectWrite[]): ReturnType<typeof write>[] {
  return writes.length > 0 ? [write(writes)] : [];
}
