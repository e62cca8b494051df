import { BinaryReader } from "@bufbuild/protobuf/wire";
import { Container, type ListContainersReply } from "@creel/shared/gen/engine/v1/container.ts";

/** The field `containers` of ListContainersReply. */
const CONTAINERS_TAG = (1 << 3) | 2;
/** In an encoded container, its id follows the field's tag and length. */
const ID_START = 2;

interface Known {
  encoded: Buffer;
  container: Container;
}

/**
 * Decodes lists of containers. One whose encoding is the same as in the list before is the same object, so it must not be
 * changed: decoding a thousand containers takes longer than all other steps of `docker ps`.
 */
export class ContainerListDecoder {
  #last = new Map<string, Known>();

  decode(data: Buffer): ListContainersReply {
    const next = new Map<string, Known>();
    const reader = new BinaryReader(data);
    while (reader.pos < reader.len) {
      const tag = reader.uint32();
      if (tag !== CONTAINERS_TAG) {
        reader.skip(tag & 7);
        continue;
      }
      const encoded = reader.bytes() as Buffer;
      const id = encoded.toString("latin1", ID_START, ID_START + encoded.readUInt8(1));
      const known = this.#last.get(id);
      const container = known?.encoded.equals(encoded) ? known.container : Container.decode(encoded);
      // also for a known one: the memory of the list before is freed
      next.set(id, { encoded, container });
    }
    this.#last = next;
    return { containers: Array.from(next.values(), (each) => each.container) };
  }
}
