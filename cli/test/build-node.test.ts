import assert from "node:assert/strict";
import { CreelError } from "@creel/shared/errors";
import { BuildNodes } from "../src/commands/stack/up/build-node.ts";
import type { Context } from "../src/context.ts";
import { Client } from "../src/rest/client.ts";

describe("the build nodes of creel up", () => {
  const warnings: string[] = [];
  const context = {
    client: new Client({ socketPath: "unused" }),
    warn: (line: string): void => void warnings.push(line),
  } as Context;
  const ready = { ID: "2", Hostname: "b" };

  it("are skipped with one warning each once they have failed", async () => {
    const nodes = new BuildNodes(context, [{ ID: "1", Hostname: "a", Problem: "it is down" }, ready]);
    const tried: unknown[] = [];
    const build = async (_: Context, node?: string): Promise<void> => {
      tried.push(node);
      if (node) throw new CreelError("build_node_unavailable", { node, message: "lost" });
    };
    await nodes.run(build);
    await nodes.run(build);
    assert.deepEqual(tried, ["b", undefined, undefined]);
    assert.deepEqual(warnings, [
      "WARNING: building on b, because build node a is unavailable: it is down",
      "WARNING: building on the manager, because build node b is unavailable: lost",
    ]);
  });

  it("do not retry a broken Dockerfile on the manager", async () => {
    const run = new BuildNodes(context, [ready]).run((_, node) =>
      Promise.reject(new Error(`exit 1 on ${node}`)),
    );
    await assert.rejects(run, /exit 1 on b/);
  });
});
