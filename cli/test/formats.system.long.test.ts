import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  compareWithReference,
  type Grammar,
  lookup,
  oneOf,
  sequence,
  some,
} from "../../shared/test/support/formats.ts";
import { parseEnvFile } from "../src/compose/env-file.ts";
import { Problems } from "../src/compose/problems.ts";
import { expand } from "../src/compose/variables.ts";
import { linesOfFiles } from "../src/options/files.ts";
import { parseMount } from "../src/options/mounts.ts";
import { parsePorts } from "../src/options/ports.ts";
import { shellWords } from "../src/options/shell-words.ts";
import { load } from "./compose/support.ts";

const name = oneOf("SET", "EMPTY", "UNSET", "A");
const variable = oneOf(sequence("$", name), sequence("${", name, "}"));

describe("formats, compared with the libraries of Docker and Compose:", () => {
  it("variables in compose files", () => {
    const start = sequence("${", name, oneOf(":-", "-", ":+", "+", ":?", "?"));
    const inner = sequence(start, oneOf("", "x", variable), "}");
    const outer = sequence(start, some(2, "x", " ", "-", ":", "$$", "{y}", variable, inner), "}");
    const text = some(3, "a", " ", "$$", "$1", "\\", "'", variable, outer);
    compareWithReference("interpolation", text, (input) => expand(input, lookup, () => {}));
  });

  it(".env", () => {
    const text = some(
      3,
      "a",
      "é",
      "",
      ..." \t#=:",
      "\\n",
      "\\\\",
      "\\$",
      '\\"',
      "\\'",
      "\\x",
      "$$",
      variable,
    );
    const quoted = some(2, text, text, "\n");
    const value = oneOf(text, sequence('"', quoted, '"'), sequence("'", quoted, "'"));
    const entry = sequence(
      oneOf("", "", " ", "export "),
      oneOf("A", "b.c", "SET"),
      oneOf("=", "=", " = ", ": "),
      value,
    );
    const file = some(
      2,
      sequence(oneOf(entry, entry, entry, ""), oneOf("", "", " ", " # c"), oneOf("\n", "\r\n")),
    );
    // Compose takes these comments for a part of the value
    const comment = /[=:][ \t]+#|\t#/;
    compareWithReference(
      "env",
      file,
      (input) => {
        const problems = new Problems();
        const values = parseEnvFile(".env", input, lookup, problems);
        problems.throwIfAny();
        return Object.fromEntries(values);
      },
      comment,
    );
  });

  it("--env-file of docker run", () => {
    const dir = mkdtempSync(join(tmpdir(), "creel-env-"));
    const line = sequence(
      oneOf("", " ", "\t", "#"),
      name,
      "=",
      some(4, ..."aé \t#='\"\\$"),
      oneOf("\n", "\r\n", "\n\n"),
    );
    try {
      compareWithReference("env-file", sequence(oneOf("", "\uFEFF"), some(3, line)), (text) => {
        writeFileSync(join(dir, "env"), text);
        return linesOfFiles([join(dir, "env")]);
      });
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  it("commands as strings", () => {
    compareWithReference("command", some(7, ..."an  \t\n''\"\"\\$#=é"), shellWords);
  });

  it("--mount", () => {
    const flag = sequence(oneOf("ro", "readonly", "volume-nocopy"), oneOf("", "=1", "=0", "=true", "=false"));
    const field = oneOf(
      flag,
      flag,
      "type=bind",
      "type=Volume",
      "src=a",
      "Source=/b=c",
      '"dst=/d,""e"',
      "destination=/f g",
    );
    compareWithReference("mount", sequence("target=/t", some(4, sequence(",", field))), (text) => {
      const { Type, Source = "", Target, ReadOnly = false, VolumeOptions } = parseMount(text);
      return [Type, Source, Target, ReadOnly, VolumeOptions?.NoCopy ?? false];
    });
  });

  it("short forms and merging of compose files", () => {
    const list = (item: Grammar): Grammar => sequence("[", some(2, sequence('"', item, '", ')), "]");
    const key = (text: string, ...values: Grammar[]): Grammar =>
      oneOf(
        "",
        sequence(`    ${text}: `, oneOf("", "", "", "!override ", "!reset "), oneOf(...values), "\n"),
      );
    const file = sequence(
      "services:\n  a:\n    image: x\n",
      key("command", "a 'b c'", list(oneOf("d", "e f"))),
      key("environment", list(oneOf("A=1", "A=", "B=b=c")), "{A: 2}", "{B: true, C: 1.5}"),
      key(
        "ports",
        list(sequence(oneOf("80", "81:80", "127.0.0.1:82:80", "90-91:90-91"), oneOf("", "/tcp", "/udp"))),
      ),
      key(
        "volumes",
        list(sequence(oneOf("data:", "/srv:"), oneOf("/a", "/b"), oneOf("", ":ro", ":rw", ":ro,z"))),
      ),
      "volumes: {data: {}}\n",
    );
    // in Creel, such a mount stays read-only
    const overriddenReadOnly = /(:\/[ab]):ro.*---.*\1/s;
    // in Creel the later value always wins, but not in Compose if the first file has it too
    const repeatedVariable = /---.*"A=1?", "A=1?"/s;
    compareWithReference(
      "compose",
      sequence(file, "---\n", file),
      (text) => {
        const [first = "", second = ""] = text.split("---\n");
        const { model } = load({ "a.yaml": first, "b.yaml": second });
        const { command = [], environment = {}, ports = [], volumes = [] } = model.services.a ?? {};
        return [
          ...command.map((word, i) => `${i} ${word}`),
          ...Object.entries(environment).map((pair) => pair.join("=")),
          ...ports.map(
            (port) => `${port.host_ip ?? ""}:${port.published ?? ""}:${port.target}/${port.protocol}`,
          ),
          ...volumes.map(
            ({ type, source, target, read_only = false }) => `${type} ${source} ${target} ${read_only}`,
          ),
        ].sort();
      },
      new RegExp(`${overriddenReadOnly.source}|${repeatedVariable.source}`, "s"),
    );
  });

  it("published ports", () => {
    const ports = oneOf("80", "65535", "80-82", "8080-8082", "7-7");
    const host = oneOf("", sequence(oneOf("", "127.0.0.1:", "[::1]:", ":"), oneOf("", ports), ":"));
    compareWithReference(
      "port",
      sequence(host, ports, oneOf("", "/tcp", "/udp", "/sctp", "/UDP", "/")),
      (text) =>
        parsePorts(text).map(({ hostIp, published, publishedEnd, target, protocol }) => [
          hostIp,
          [published, publishedEnd].filter(Boolean).join("-"),
          `${target}/${protocol}`,
        ]),
    );
  });
});
