import assert from "node:assert/strict";
import { join } from "node:path";
import { build } from "esbuild";

describe("the client's bundle", () => {
  it("does not contain gRPC or pino, which the index of @creel/shared loads", async function () {
    this.timeout(60_000);
    const { metafile } = await build({
      entryPoints: [join(import.meta.dirname, "../../cli/src/main.ts")],
      external: ["@creel/dashboard", "@grpc/grpc-js", "pino", "nats"],
      bundle: true,
      platform: "node",
      write: false,
      metafile: true,
    });
    const importers = Object.entries(metafile.inputs)
      .filter(([, { imports }]) => imports.some(({ path }) => path === "@grpc/grpc-js" || path === "pino"))
      .map(([file]) => file);
    assert.deepEqual(importers, []);
  });
});
