import assert from "node:assert/strict";
import { CreelError, systemClock } from "@creel/shared";
import type { NodeConnector } from "@creel/shared/tls";
import { ImageNodes } from "../../src/cluster/grpc/image-nodes.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const IMAGE = `app:1@sha256:${"1".repeat(64)}`;

describe("the nodes that may have an image", () => {
  /** `answers` overrides a node's response; by default it lacks the image. */
  function setUp(count: number, answers: Record<string, "has it" | "fails"> = {}) {
    const sim = new Sim();
    sim.nodes(...Array.from({ length: count }, (_, i) => `n${i}`));
    const asked: string[] = [];
    const open = (_service: unknown, _addr: string, { nodeId = "" }) => ({
      calls: {
        async manifest() {
          asked.push(nodeId);
          if (answers[nodeId] !== "has it")
            throw new CreelError(answers[nodeId] ? "remote_unreachable" : "no_such_image");
        },
      },
      [Symbol.dispose]() {},
    });
    const clock = { ...systemClock, now: () => sim.now, after: () => ({ cancel() {} }) };
    const nodes = new ImageNodes(() => sim.view, { open } as unknown as NodeConnector, clock);
    const list = (image = IMAGE) => nodes.list({ image, search: true });
    const those = async (hasImage: boolean | undefined) =>
      (await list()).flatMap((node) => (node.hasImage === hasImage ? node.id : [])).sort();
    return { sim, asked, list, those };
  }
  const running = (image: string) => aServiceSpec("web", 2, { task: aTaskSpec({ container: { image } }) });

  it("are all ready nodes; those that run the image are marked as having it", async () => {
    const { sim, asked, list, those } = setUp(10);
    sim.service("web", running(IMAGE));
    sim.run(10_000);
    const [first = "", second] = Object.keys(sim.perNode("web")).sort();
    assert.deepEqual(await those(true), [first, second]);
    assert.equal((await list()).length, 10);
    assert.equal((await list("other:1")).filter((node) => node.likely).length, 0);
    sim.kill(first);
    assert.ok(!(await list()).some(({ id }) => id === first));
    assert.deepEqual(asked, []);
  });

  it("are not those whose tasks have the service's previous image", async () => {
    const { sim, those } = setUp(4);
    sim.service("web", running("app:0"));
    sim.run(10_000);
    sim.service("web", running(IMAGE));
    assert.deepEqual(await those(true), []);
  });

  it("are queried once for all requesters", async () => {
    const { asked, those } = setUp(50, { n31: "has it" });
    for (const found of await Promise.all(Array.from({ length: 49 }, () => those(true))))
      assert.deepEqual(found, ["n31"]);
    assert.equal(asked.length, 50);
  });

  it("include a node that does not respond", async () => {
    const { those } = setUp(50, { n7: "fails" });
    assert.deepEqual(await those(undefined), ["n7"]);
    assert.equal((await those(false)).length, 49);
  });
});
