import { deepEqual, equal, throws } from "node:assert/strict";
import { jsonOf, pemOf, textOf, withoutCommentLines } from "../src/text/mod.ts";

describe("files that users write", () => {
  const utf16 = Buffer.from('\uFEFF{"a": "ü"}', "utf16le");

  it("are UTF-8, or UTF-16 with a byte-order mark", () => {
    for (const data of [utf16, Buffer.from(utf16).swap16(), '\uFEFF{"a": "ü"}'])
      deepEqual(jsonOf(data, "f"), { a: "ü" });
    equal(textOf(Buffer.from("a\rb\r"), "f"), "a\nb\n");
  });

  it("are rejected if they are not text", () => {
    throws(() => textOf(Buffer.from("a\nGrüße", "latin1"), "f"), { message: /^f:2:3: .* not valid UTF-8/ });
    throws(() => textOf(utf16.subarray(2), "f"), { message: /^f:1:2: .* NUL character/ });
  });

  it("are rejected if a shell has appended a line to UTF-16, which would hide it", () => {
    const before = Buffer.from("\uFEFFa.key\r\n", "utf16le");
    for (const line of ["b.key\n", "B=two\n", ".env\n", ".env\r\n", "secret.env\n"])
      throws(() => textOf(Buffer.concat([before, Buffer.from(line)]), "f"), { message: /^f:2:.* as UTF-8$/ });
    const scripts = "名前=上海\nਨਾਮ=ਪੰਜਾਬ\n";
    equal(textOf(Buffer.from(`\uFEFF${scripts}`, "utf16le"), "f"), scripts);
  });

  it("may have invalid bytes in comments, but no NUL", () => {
    const read = (text: string): string => textOf(Buffer.from(text, "latin1"), "f", withoutCommentLines);
    equal(read(" # ü\na\n"), " # \uFFFD\na\n");
    throws(() => read("# ü\na # ü\n"), { message: /^f:2:5: .* not valid UTF-8/ });
    throws(() => read("a\n# b\0"), { message: /^f:2:4: .* NUL character/ });
  });

  it("may contain the replacement character itself", () =>
    equal(textOf(Buffer.from("\uFFFD"), "f"), "\uFFFD"));

  it("report a Markdown fence around JSON, but not in it", () => {
    throws(() => jsonOf("```json\n{}\n```", "f"), { message: /^f:1:1: this line is a Markdown code fence/ });
    throws(() => jsonOf("{}\n~~~\n", "f"), { message: /^f:2:1: this line is a Markdown code fence/ });
    deepEqual(jsonOf('[\n"```"]', "f"), ["```"]);
  });

  it("are blank JSON only where that has a meaning", () => {
    deepEqual(jsonOf("\n", "f", {}), {});
    throws(() => jsonOf("\n", "f"), { message: /^f is not JSON/ });
  });

  it("report a lookalike of a JSON character", () => {
    throws(() => jsonOf('{"“": 1,\n“a”: 2}', "f"), { message: /^f:2:1: typographic quote “ \(U\+201C\)/ });
    throws(() => jsonOf('{"a":\u00A01}', "f"), { message: /^f:1:6: no-break space \(U\+00A0\)/ });
    throws(() => jsonOf('{"a": 1,}', "f"), { message: /^f is not JSON: .*line 1 column 9/ });
  });

  it("keep certificates whose comments are in another encoding", () => {
    const pem = Buffer.from("Müller\n-----BEGIN", "latin1");
    equal(pemOf(pem).toString(), "M\uFFFDller\n-----BEGIN");
  });
});
