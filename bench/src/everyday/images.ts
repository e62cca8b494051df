import assert from "node:assert/strict";
import { MANY_FILES } from "./inputs.ts";
import { ALL_CLIENTS, type Operation, query } from "./operation.ts";
import type { Side } from "./side.ts";
import { sync } from "./streams.ts";

const TAGS = 50;

const manyTags = (side: Side) =>
  side.once("many tags", async () => {
    await side.image();
    for (let i = 0; i < TAGS; i++) await side.rest.post(`/images/base/tag?repo=listed${i}&tag=1`);
  });

function rmi(image: "small" | "files", name: string): Operation {
  return {
    part: `images.rmi-${image}`,
    name,
    work: "daemon",
    clients: ["docker"],
    async run(side) {
      await side.sh(`docker load -i ${await side.inputs.path(`${image}.tar`)}`);
      await sync(side);
      const { ms, output } = await side.sh(`$cli rmi ${image}`);
      assert.match(output, /^Deleted: sha256:/m);
      await side.lacks(`/images/${image}/json`);
      return ms;
    },
  };
}

/** Images, apart from their streams. */
export const images: Operation[] = [
  query({
    part: "images.ls",
    name: `images, with ${TAGS} tags`,
    work: "client",
    clients: ALL_CLIENTS,
    prepare: manyTags,
    command: "images",
    path: "/images/json",
    expect: [/listed\d+/g, TAGS],
  }),
  {
    part: "images.tag",
    name: "tag and rmi of the tag",
    work: "daemon",
    clients: ["docker"],
    async run(side) {
      await side.image();
      const { ms, output } = await side.sh("$cli tag base tagged:1; $cli rmi tagged:1");
      assert.equal(output, "Untagged: tagged:1\n");
      return ms;
    },
  },
  {
    part: "images.commit",
    name: "commit of one file",
    work: "daemon",
    clients: ["docker"],
    async run(side) {
      const image = side.newName();
      await side.container("committed");
      await side.sh(`docker exec committed sh -c 'echo ${image} > /made'`);
      const { ms } = await side.sh(`$cli commit committed ${image}`);
      await side.prints(`docker run --rm --network none ${image} cat /made`, image);
      await side.rest.delete(`/images/${image}`);
      return ms;
    },
  },
  {
    part: "images.load-files",
    name: "load of an image with 20,000 files",
    work: "stream",
    clients: ["docker"],
    async run(side) {
      await side.inputs.path("files.tar");
      await sync(side);
      const { ms } = await side.sh("$cli load -i $in/files.tar");
      const count = "busybox find /d[0-9]* -type f -size 1000c | busybox wc -l";
      await side.prints(`docker run --rm --network none files sh -c '${count}'`, String(MANY_FILES));
      await side.rest.delete("/images/files");
      return ms;
    },
  },
  rmi("small", "rmi of a small image"),
  rmi("files", "rmi of an image with 20,000 files"),
];
