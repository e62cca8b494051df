import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { generateProto } from "../src/proto/generate.ts";

describe("generating TypeScript from .proto files", function () {
  this.timeout(300_000);
  let folder: string;
  const output = (path: string): string => join(folder, "gen", path);

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "creel proto-"));
    mkdirSync(join(folder, "proto"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  function generate(source: string, required: string[] = []): string {
    writeFileSync(join(folder, "proto/shop.proto"), `syntax = "proto3"; package shop;\n${source}`);
    generateProto(join(folder, "proto"), join(folder, "gen"), required);
    return readFileSync(output("shop.ts"), "utf8");
  }

  it("narrows fields and the messages that contain them, also with Windows line endings", () => {
    const source = `
      message Order {
        message Item {
          string state = 1; // one of: "", sold out
        }
        Item first_item = 1;
        Item gift = 2;
      }
      message Shop { repeated Order orders = 1; }`;
    const text = generate(source.replaceAll("\n", "\r\n"), ["shop.Order.first_item"]);
    for (const line of [
      'state: "" | "sold out";',
      "firstItem: Order_Item;",
      "gift: Order_Item | undefined;",
      "orders: Array<Order>;",
    ])
      assert.ok(text.includes(line), `no ${line} in\n${text}`);
    assert.doesNotMatch(readFileSync(output("codecs/shop.ts"), "utf8"), /JSON|@ts-nocheck/);
  });

  it("removes outdated files, and touches neither unchanged ones nor any after an error", () => {
    generate("message Order {}");
    utimesSync(output("shop.ts"), 1000, 1000);
    writeFileSync(output("outdated.ts"), "");
    generate("message Order {}");
    assert.ok(!existsSync(output("outdated.ts")));
    assert.throws(() => generate("message Order { Unknown item = 1; }"), /shop\.proto:2:/);
    assert.equal(statSync(output("shop.ts")).mtimeMs, 1_000_000);
  });

  it("rejects a narrowing that does not fit its field", () => {
    const source = "message Order {\n  uint32 count = 1; // one of: 1, 2\n}";
    assert.throws(() => generate(source, ["shop.Order.item"]), /no \.proto file has this field/);
    assert.throws(() => generate(source, ["shop.Order.count"]), /cannot be required/);
    assert.throws(() => generate(source), /is not a string/);
  });
});
