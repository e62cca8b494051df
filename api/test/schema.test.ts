import { strict as assert } from "node:assert";
import { HostConfigSchema } from "@creel/shared/api/container-config";
import { maybe, type Static, StringMap, Type } from "@creel/shared/api/schema";
import { bodyOf } from "../src/schema/body.ts";

describe("schemas", () => {
  const Port = Type.Object({ Name: Type.String({ maxLength: 4 }), Port: Type.Integer({ minimum: 1 }) });
  const Body = Type.Object({
    Ports: maybe(Type.Array(Port)),
    Command: maybe(Type.Union([Type.String(), Type.Array(Type.String())])),
    Mode: maybe(Type.Literal("vip")),
    Ratio: maybe(Type.Number({ maximum: 1 })),
    Labels: maybe(StringMap),
  });
  const read = bodyOf(Body);
  const refused = (body: unknown, message: string) =>
    assert.throws(() => read(body), { code: "invalid_parameter", message: `invalid request: ${message}` });

  it("accept valid values, and absent and null fields, and leave out unknown fields", () => {
    const body: Static<typeof Body> = {
      Ports: [{ Name: "web", Port: 80 }],
      Command: ["a"],
      Labels: { a: "b" },
    };
    assert.deepEqual(read(body), body);
    const sparse = { Ports: null, Command: "a", Mode: "vip", Ratio: 0.5 };
    assert.deepEqual(read({ ...sparse, Unknown: { deep: 1 } }), sparse);
    assert.deepEqual(read(undefined), {});
  });

  it("match names in any case, as Go does", () => {
    const body = { pORTS: [{ name: "web", PORT: 80 }], labels: { Ab: "c", aB: "d" }, "\u212A": 1 };
    assert.deepEqual(read(body), { Ports: [{ Name: "web", Port: 80 }], Labels: { Ab: "c", aB: "d" } });
    const Letters = bodyOf(Type.Object({ Links: maybe(Type.String()), Sysctls: maybe(Type.String()) }));
    assert.deepEqual(Letters({ "lin\u212As": "a", "Sy\u017Fctl\u017F": "b" }), { Links: "a", Sysctls: "b" });
    assert.deepEqual(Letters({ Links: "a", links: "b", "l\u0131nks": "c" }), { Links: "b" });
    refused({ ports: [{ name: 1 }] }, "Ports.0.Name must be string");
  });

  it("reject a value of a field that is not supported, but accept an empty one", () => {
    const some = bodyOf(Type.Object({ Plugin: Type.Unsupported("use something else") }));
    for (const Plugin of [null, "", 0, false, [], {}, { Name: "", Options: {} }, [0, 0]])
      assert.deepEqual(some({ Plugin }), {});
    assert.throws(() => some({ plugin: { Name: "x" } }), {
      code: "unsupported",
      message: "invalid request: Plugin is not supported: use something else",
    });
  });

  it("name the invalid field", () => {
    refused([], "the body must be object");
    refused({ Ports: [{ Name: "web", Port: 80 }, { Name: "web" }] }, "Ports.1.Port is required");
    refused({ Ports: [{ Name: "web", Port: 1.5 }] }, "Ports.0.Port must be integer");
    refused({ Ports: [{ Name: "web", Port: 0 }] }, "Ports.0.Port must be >= 1");
    refused({ Ports: [{ Name: "longer", Port: 1 }] }, "Ports.0.Name must not have more than 4 characters");
    refused({ Command: ["a", 1] }, "Command.1 must be string");
    refused({ Mode: "dnsrr" }, 'Mode must be "vip"');
    refused({ Ratio: 2 }, "Ratio must be <= 1");
    refused({ Labels: { a: 1 } }, "Labels.a must be string");
  });

  it("limit the length of names and values of labels", () => {
    const long = "x".repeat((64 << 10) + 1);
    refused({ Labels: { a: long } }, "Labels.a must not have more than 65536 characters");
    assert.throws(() => read({ Labels: { [long]: "" } }), /Labels.x{64} as a name must not have more/);
  });

  it("can include the fields of another object", () => {
    const check = bodyOf(HostConfigSchema);
    check({ Memory: 1 << 20, Binds: ["/a:/b"] });
    assert.throws(() => check({ Memory: "much" }), /Memory must be integer/);
  });
});
