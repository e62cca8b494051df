import { formatReference, parseReference } from "../src/docker/image-reference.ts";
import { template } from "../src/template/mod.ts";
import { IgnorePatterns, parseIgnoreFile } from "../src/text/ignore-file.ts";
import { sizeInBytes } from "../src/text/size.ts";
import { durationInNanos } from "../src/time/duration.ts";
import { compareWithReference, oneOf, sequence, some } from "./support/formats.ts";

const number = oneOf("0", "1", "15", "007", "1.5", ".25", "2.", "0.1", "100");

describe("formats, compared with Docker's libraries:", () => {
  it("durations", () => {
    const unit = oneOf("us", "µs", "ms", "s", "m", "h", "");
    compareWithReference(
      "duration",
      some(3, sequence(number, unit), "7ns"),
      durationInNanos,
      /\.\d*7ns|\.\d{4}|\d{4}/,
    );
  });

  it("sizes", () => {
    const size = sequence(number, oneOf("", " "), oneOf("", ..."kKmMgGtT"), oneOf("", "b", "B", "iB", "ib"));
    compareWithReference("size", size, sizeInBytes);
  });

  it("image names", () => {
    const host = oneOf(
      "",
      "",
      "docker.io/",
      "index.docker.io/",
      "localhost/",
      "a.b:5000/",
      "[::1]:5000/",
      "Host/",
    );
    const name = sequence(
      host,
      some(5, "a", "b1", "library/", ..."/.-_"),
      oneOf("", ":1", ":V_1.-", `:1@sha256:${"a".repeat(64)}`),
    );
    compareWithReference("image", name, (text) => {
      const reference = parseReference(text);
      return reference && formatReference(reference);
    });
  });

  it(".dockerignore", () => {
    const name = oneOf("a", "b", "ab", "a.c", ".a", "é", "a+b", "(a)", "a b", "$a");
    const part = oneOf(name, name, "*", "**", "?", "a*", "*.c", "[ab]", "[^a]", "[a-c]b", "a\\.c", ".", "..");
    const pattern = sequence(part, some(2, "", sequence("/", part)), oneOf("", "/", " ", "\r"));
    const file = some(4, sequence("\n", oneOf("", "", "!", "! ", "/", "!/", " ", "#"), pattern));
    compareWithReference("dockerignore", sequence(name, some(3, "", sequence("/", name)), file), (text) => {
      const [path = "", ...lines] = text.split("\n");
      return new IgnorePatterns(parseIgnoreFile(lines.join("\n"))).excludes(path);
    });
  });

  describe("Go templates:", () => {
    const Labels = new Map(Object.entries({ a: "1", b: "2" }));
    const data = { Name: "web's <a&b> (1)", Empty: "", Count: 42, On: true, List: ["x", "y z"], Labels };
    const render = (text: string): string => template(text)(data);
    const text = oneOf("$.Name", "$.Empty", "$.Labels.a", '"a"', '"\\t\\"\\x41"', "`}}`");
    const integer = oneOf("$.Count", "0", "2", "-1", "0x10", "'a'", "(len $.List)");
    const value = oneOf(text, text, integer, "$.On", "false", "$.List", "$.Labels");

    it("functions", () => {
      const names =
        "and or not len index slice print println eq ne lt ge html urlquery json split join title lower upper pad truncate";
      const call = sequence(oneOf(...names.split(" ")), some(3, sequence(" ", value)));
      compareWithReference(
        "template",
        sequence("{{", oneOf("", "", sequence(value, " | ")), call, "}}"),
        render,
      );
    });

    it("printf", () => {
      const flags = sequence(oneOf("", "-", "0", "+"), oneOf("", "3", "20"), oneOf("", "", ".2"));
      const argument = oneOf(
        sequence(oneOf(..."svq"), '" ', text),
        sequence(oneOf(..."dvxXob"), '" ', integer),
        'f" 2.718',
      );
      compareWithReference("template", sequence('{{printf "%', flags, argument, "}}"), render);
    });

    it("control structures", () => {
      const [open, close] = [oneOf("{{", "{{ ", "{{- "), oneOf("}}", " }}", " -}}")];
      const action = oneOf(value, ".", "$v", "$k", "/* c */", "break", "continue", sequence("$v := ", value));
      const body = some(2, " a\n", sequence(open, action, close));
      const head = sequence(
        oneOf("if ", "with ", "with $v := ", "range ", "range $v := ", "range $k, $v := "),
        value,
      );
      const otherwise = oneOf(
        "",
        sequence(
          open,
          oneOf("else", sequence("else if ", value), sequence("else with ", value)),
          close,
          body,
        ),
      );
      compareWithReference(
        "template",
        sequence(open, head, close, body, otherwise, open, "end", close),
        render,
      );
    });
  });
});
