import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ResolveReply, type ResolveRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { identicalDigests } from "../src/images/identical-images.ts";
import type { ImageContext } from "../src/images/image-digest.ts";

const OLD = `sha256:${"a".repeat(64)}`;
const NEW = `sha256:${"b".repeat(64)}`;

/** Image ids by architecture; undefined if the registry does not have the index. */
type Index = Record<string, string> | undefined;

const CASES: [title: string, onNodes: string[], before: Index, now: Index, isIdentical: boolean][] = [
  ["only an unused platform differs", ["1"], { amd64: "1", s390x: "2" }, { amd64: "1", s390x: "3" }, true],
  ["the registry has dropped the old one", ["1", "2"], undefined, { amd64: "1", arm64: "2" }, true],
  ["one architecture has not pulled it", ["1"], { amd64: "1", arm64: "2" }, { amd64: "1", arm64: "2" }, true],
  ["that architecture's image differs", ["1"], { amd64: "1", arm64: "2" }, { amd64: "1", arm64: "3" }, false],
  ["it adds a node's architecture", ["1"], { amd64: "1" }, { amd64: "1", arm64: "2" }, false],
  ["the running image differs", ["1"], { amd64: "1" }, { amd64: "2" }, false],
  ["no node reports the old one", [], { amd64: "1" }, { amd64: "1" }, false],
  ["the registry fails", ["1"], { amd64: "1" }, undefined, false],
];

describe("a tag's new index, on nodes with amd64 and arm64,", () => {
  for (const [title, onNodes, before, now, isIdentical] of CASES)
    it(`is ${isIdentical ? "the same" : "another"} image if ${title}`, async () => {
      const resolve = async ({ ref, architectures }: ResolveRequest) => {
        const index = ref.endsWith(OLD) ? before : now;
        if (!index) throw new CreelError("registry_unavailable", { message: "no route" });
        return { imageIds: architectures.flatMap((each) => index[each] ?? []) };
      };
      const view = {
        services: () => [Service.fromPartial({ spec: { task: { container: { image: `db:1@${OLD}` } } } })],
        nodes: () =>
          ["x86_64", "aarch64"].map((architecture) =>
            Node.fromPartial({ description: { platform: { architecture } } }),
          ),
      };
      const cluster = {
        local: () => ({ isManager: true }),
        view: async () => view,
        findImages: async () => ({ found: onNodes.map((id) => ({ image: { imageIds: [id] } })) }),
      };
      const context = {
        engine: { images: { resolve } },
        cluster,
        registry: () => {},
      } as unknown as ImageContext;
      const image = ResolveReply.fromPartial({
        digest: NEW,
        mediaType: "index",
        platforms: [{ os: "linux" }],
      });
      assert.deepEqual(await identicalDigests(context, "db:1", image, undefined), isIdentical ? [OLD] : []);
    });
});
