import { BinaryReader } from "@bufbuild/protobuf/wire";
import { Container, type ListContainersReply } from "@creel/shared/gen/engine/v1/container.ts";

/** The field `containers` of ListContainersReply. */
const CONTAINERS_TAG = (1 << 3) | 2;
/** In an encoded container, its id follows the field's tag and length. */
const ID_START = 2;

interface CacheEntry {
  encoded: Buffer;
  container: Container;
}

/**
 * Decodes container lists, reusing the previous list's object if a container's bytes are unchanged. Callers must therefore not
 * mutate the results. Decoding a thousand containers takes longer than all other steps of `docker ps`.
 */
export class ContainerListDecoder {
  #last = new Map<string, CacheEntry>();

  decode(data: Buffer): ListContainersReply {
    const next = new Map<string, CacheEntry>();
    const reader = new BinaryReader(data);
    while (reader.pos < reader.len) {
      const tag = reader.uint32();
      if (tag !== CONTAINERS_TAG) {
        reader.skip(tag & 7);
        continue;
      }
      const encoded = reader.bytes() as Buffer;
      const id = encoded.toString("latin1", ID_START, ID_START + encoded.readUInt8(1));
      const cached = this.#last.get(id);
      const container = cached?.encoded.equals(encoded) ? cached.container : Container.decode(encoded);
      // store the new slice even on a cache hit, so that the previous buffer can be freed
      next.set(id, { encoded, container });
    }
    this.#last = next;
    return { containers: Array.from(next.values(), (each) => each.container) };
  }
}
