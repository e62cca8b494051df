import { deepEqual, equal } from "node:assert/strict";
import { parseDockerfile } from "../../src/parse/dockerfile.ts";
import { argumentsOf, instructionsOf } from "./support.ts";

const PLAIN = `# escape=\\
FROM alpine AS build
# a comment
RUN make && \\
    make install
COPY <<EOF /etc/motd
Grüße
EOF
`;

function meaning(data: string | Uint8Array): unknown {
  const { text, ...rest } = parseDockerfile(data, "Dockerfile");
  return rest;
}

describe("text of a Dockerfile", () => {
  const utf16 = Buffer.from(`\uFEFF${PLAIN}`, "utf16le");
  for (const [form, data] of [
    ["bytes", Buffer.from(PLAIN)],
    ["a byte-order mark", Buffer.from(`\uFEFF${PLAIN}`)],
    ["UTF-16, little endian", utf16],
    ["UTF-16, big endian", Buffer.from(utf16).swap16()],
    ["CRLF", PLAIN.replaceAll("\n", "\r\n")],
    ["CR", PLAIN.replaceAll("\n", "\r")],
    ["no line break at the end", PLAIN.slice(0, -1)],
    ["spaces after the escape character", PLAIN.replace("&& \\", "&& \\ \t")],
  ] as const) {
    it(`with ${form} means the same`, () => deepEqual(meaning(data), meaning(PLAIN)));
  }

  it("may have bytes of another encoding in comments", () => {
    equal(parseDockerfile(Buffer.from("# caf\xe9\nFROM a\n", "latin1"), "").stages[0]!.from.image, "a");
  });

  it("continues lines over comments and empty lines", () => {
    const [run, copy] = instructionsOf("RUN a \\", "  # why", "", "\t# b", "  && b", "COPY a \\", "  b \\");
    deepEqual(run!.lines, { start: 2, end: 6 });
    equal(run!.original, "RUN a   && b");
    deepEqual(copy!.lines, { start: 7, end: 8 });
    deepEqual(copy!.name === "COPY" && [copy!.sources, copy!.target], [["a"], "b"]);
  });

  it("does not continue after an escaped escape character", () => {
    deepEqual(
      instructionsOf("RUN a \\\\", "RUN b").map(({ original }) => original),
      ["RUN a \\\\", "RUN b"],
    );
  });

  it("keeps a # that does not begin a line", () => {
    equal(instructionsOf("RUN echo # x")[0]!.original, "RUN echo # x");
  });

  it("reads directives after a #! line, in any case and order", () => {
    const { directives, stages } = parseDockerfile(
      "#!/usr/bin/env builder\n# Escape = `\n#syntax=docker/dockerfile:1.7 // ours\n# check=skip=all\nFROM a\nRUN b `\n c\n",
      "Dockerfile",
    );
    deepEqual(directives, {
      escape: { value: "`", line: 2 },
      syntax: { value: "docker/dockerfile:1.7", line: 3 },
      check: { value: "skip=all", line: 4 },
    });
    equal(stages[0]!.instructions[0]!.original, "RUN b  c");
  });

  it("takes directives after another comment for comments", () => {
    deepEqual(parseDockerfile("# hello\n# escape=`\nFROM a\n", "").directives, {});
  });

  it("has arguments before the first stage, and stages with names in lower case", () => {
    const { globalArgs, stages } = parseDockerfile(
      "ARG TAG=3\nfrom --platform=$BUILDPLATFORM alpine:$TAG as Build\nFROM build\n",
      "",
    );
    deepEqual(globalArgs[0]!.args, [{ key: "TAG", value: "3" }]);
    deepEqual(
      stages.map(({ index, name, from }) => [index, name, from.image, from.platform]),
      [
        [0, "build", "alpine:$TAG", "$BUILDPLATFORM"],
        [1, "", "build", ""],
      ],
    );
  });

  it("describes stages and arguments in the comments above them", () => {
    const { stages, globalArgs } = parseDockerfile(
      "# TAG of the base\nARG TAG\n\n# build compiles it\n# more\nFROM a AS Build\n",
      "",
    );
    equal(globalArgs[0]!.args[0]!.description, "of the base");
    equal(stages[0]!.description, "compiles it");
  });
});

describe("here-documents", () => {
  const heredocs = (...lines: string[]) => (argumentsOf(...lines).command as { heredocs: unknown }).heredocs;

  it("end at a line with their name alone", () => {
    deepEqual(heredocs("RUN <<EOF", "a", " EOF", "# b", "EOF"), [
      { name: "EOF", content: "a\n EOF\n# b\n", expand: true },
    ]);
  });

  it("lose leading tabs with <<-", () => {
    deepEqual(heredocs("RUN <<-EOF", "\ta", "\t\tb", " \tc", "\tEOF"), [
      { name: "EOF", content: "a\nb\n \tc\n", expand: true },
    ]);
  });

  it("are literal if any part of the name is quoted", () => {
    for (const word of ["'EOF'", '"EOF"', "E'O'F"]) {
      deepEqual(heredocs(`RUN <<${word}`, "$a", "EOF"), [{ name: "EOF", content: "$a\n", expand: false }]);
    }
  });

  it("follow one another", () => {
    deepEqual(heredocs("RUN cat <<A 3<< B | \\", "  sort", "B", "A", "A", "B"), [
      { name: "A", content: "B\n", expand: true },
      { name: "B", content: "A\n", expand: true },
    ]);
  });

  it("are a script if there is nothing else in the line", () => {
    const script = (line: string) => (argumentsOf(line, "EOF").command as { script: boolean }).script;
    deepEqual(["RUN <<EOF", "RUN --network=none <<-EOF", "RUN <<EOF sh", "RUN cat <<EOF"].map(script), [
      true,
      true,
      false,
      false,
    ]);
  });

  it("are files for COPY and ADD", () => {
    const {
      sources,
      heredocs: files,
      target,
    } = argumentsOf("COPY a <<b.txt <<c /d/", "1", "b.txt", "2", "c");
    deepEqual([sources, target], [["a"], "/d/"]);
    deepEqual(files, [
      { name: "b.txt", content: "1\n", expand: true },
      { name: "c", content: "2\n", expand: true },
    ]);
  });

  it("are only in RUN, COPY and ADD, and not in quotes or in exec form", () => {
    const lines = ['CMD ["<<A"]', "ENV B='<<A' C=<<A", 'RUN echo "<<A"', 'RUN ["<<A"]', "ENTRYPOINT cat <<A"];
    equal(instructionsOf(...lines).length, lines.length);
  });
});
