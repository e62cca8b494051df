import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import type { ImagePeer } from "../../src/images/peers.ts";
import { downloadsFrom } from "./content.ts";

const DIGEST = `sha256:${"1".repeat(64)}`;

describe("a pull in a cluster of fifty nodes", () => {
  /** Requests a manifest and a blob that only `holder` has. `known`: whether the managers think that a node has the image. */
  async function pull(holder: number | undefined, known: (n: number) => boolean | undefined) {
    const asked = new Set<number>();
    const has = (n: number) => asked.add(n) && n === holder;
    const nodes = Array.from({ length: 49 }, (_, n): ImagePeer => {
      const calls = {
        async manifest() {
          if (!has(n)) throw new CreelError("no_such_image");
          return { digest: DIGEST };
        },
        stat: async () => ({ blobs: [{ size: has(n) ? 10 : -1, sending: 0, sent: 0, receiving: false }] }),
      } as unknown as ImagePeer["calls"];
      const state = { likely: true, hasImage: known(n), isAvailable: () => true, markFailed() {} };
      return { id: `id${n}`, hostname: `node${n}`, calls, ...state };
    });
    const downloads = downloadsFrom(nodes);
    const manifest = await downloads.manifest("app", DIGEST);
    const blob = await downloads.blob(DIGEST, 0, new AbortController().signal);
    return { asked: asked.size, isFound: manifest !== undefined && blob !== "absent" };
  }

  it("queries five nodes if the managers know who has the image, or that nobody has it", async () => {
    assert.deepEqual(await pull(30, (n) => n === 30 || undefined), { asked: 5, isFound: true });
    assert.deepEqual(await pull(undefined, () => false), { asked: 5, isFound: false });
  });

  it("queries the remaining nodes if the managers do not know, or are wrong", async () => {
    assert.ok((await pull(30, () => undefined)).isFound);
    assert.ok((await pull(30, (n) => n === 2 || undefined)).isFound);
    assert.ok((await pull(30, (n) => (n === 30 ? undefined : false))).isFound);
  });
});
