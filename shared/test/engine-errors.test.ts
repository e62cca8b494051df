import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { status } from "@grpc/grpc-js";
import { ERRORS } from "../src/errors/registry.ts";

describe("the error codes of creel-engine", () => {
  it("are those of creeld, with the same gRPC status", () => {
    const source = readFileSync(new URL("../../runtime-native/engine/src/error.rs", import.meta.url), "utf8");
    const lines = /^error_codes! \{\n(.*?)\n\}/ms.exec(source)![1]!.split("\n");
    assert.ok(lines.length > 30);
    for (const line of lines) {
      const [, code, grpc] = /^ +\w+ = "(\w+)", (\w+);$/.exec(line) ?? [];
      assert.ok(code && grpc, line);
      const name = grpc.replace(/(?<=.)[A-Z]/g, "_$&").toUpperCase();
      assert.equal(status[Object(ERRORS)[code]?.grpc], name, code);
    }
  });
});
