import { deepEqual, equal, match, ok } from "node:assert/strict";
import { DockerfileError } from "../../src/parse/error.ts";
import { errorOf } from "./support.ts";

const TOO_FEW =
  "requires at least two arguments, but only one was provided. Destination could not be determined";

const NUL_MESSAGE =
  "the text contains a NUL character, as UTF-16 from PowerShell's >> does: save the file as UTF-8";

describe("errors of a Dockerfile", () => {
  it("have the text and the lines for clients that show them", () => {
    const text = "FROM a\nMAINTAINER b\nRUN c \\\n  d\nCOPY \\\n  e\n";
    const error = errorOf(text);
    ok(error instanceof DockerfileError);
    equal(error.code, "dockerfile_invalid");
    equal(error.message, `dockerfile parse error on line 5: COPY ${TOO_FEW}`);
    deepEqual(error.dockerfile, { name: "Dockerfile", text });
    deepEqual(error.lines, [{ start: 5, end: 6 }]);
    deepEqual(
      error.warnings.map(({ rule }) => rule),
      ["MaintainerDeprecated"],
    );
  });

  for (const [line, message] of [
    ["FORM a", "unknown instruction: FORM (did you mean FROM?)"],
    ["cpoy a b", "unknown instruction: cpoy (did you mean copy?)"],
    ["INSTALL a", "unknown instruction: INSTALL"],
    ["RUN\u00a0ls", "unknown instruction: RUN\u00a0ls: it contains the character U+00A0"],
    ["COPY a", `COPY ${TOO_FEW}`],
    ["COPY --form=a b c", "unknown flag: --form (did you mean from?)"],
    ["COPY --from=$a b c", /^variable expansion is not supported for --from, define a new stage/],
    ["COPY --link=maybe a b", "expecting boolean value for flag --link, not: maybe"],
    ["COPY --link= a b", "missing a value on flag: --link"],
    ["COPY --chown a b c", "missing a value on flag: --chown"],
    ["COPY --chown=a --chown=b c d", "duplicate flag specified: --chown"],
    ["ADD a <<EOF\nEOF", "ADD cannot accept a heredoc as a destination"],
    ["ENV a", "ENV must have two arguments"],
    ["ENV", "ENV requires at least one argument"],
    ["LABEL a=b c", `Syntax error - can't find = in "c". Must be of the form: name=value`],
    ["ENV =a", "ENV names can not be blank"],
    ["ARG =a", "ARG names can not be blank"],
    ["ENV --a=b c=d", "unknown flag: --a"],
    ["CMD [1]", "when using JSON array syntax, arrays must be comprised of strings only"],
    ["SHELL bash", "SHELL requires the arguments to be in JSON form"],
    ["SHELL []", "SHELL requires at least one argument"],
    ["WORKDIR", "WORKDIR requires exactly one argument"],
    ['VOLUME [" "]', "VOLUME specified can not be an empty string"],
    ["FROM a b", "FROM requires either one or three arguments"],
    ["FROM a AS 1b", /^invalid name for build stage: "1b", name can't start with a number/],
    ["ONBUILD", "ONBUILD requires at least one argument"],
    ["ONBUILD FROM a", "FROM isn't allowed as an ONBUILD trigger"],
    ["ONBUILD ONBUILD RUN a", "Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed"],
    ["ONBUILD COPY a", `COPY ${TOO_FEW}`],
    ["HEALTHCHECK CMD", "Missing command after HEALTHCHECK CMD"],
    ["HEALTHCHECK NONE a", "HEALTHCHECK NONE takes no arguments"],
    ["HEALTHCHECK curl a", 'Unknown type "CURL" in HEALTHCHECK (try CMD)'],
    ["HEALTHCHECK --interval=30 CMD a", 'missing unit in duration "30": write it like 30s or 1m30s'],
    ["HEALTHCHECK --timeout=5d CMD a", 'unknown unit "d" in duration "5d": use ms, s, m or h'],
    ["HEALTHCHECK --timeout=1us CMD a", 'Interval "timeout" cannot be less than 1ms'],
    ["HEALTHCHECK --retries=-1 CMD a", "--retries cannot be negative (-1)"],
    ["RUN --network=hots a", 'invalid network mode "hots" (did you mean host?)'],
    ["RUN --security=none a", 'security "none" is not valid'],
    ["RUN --mount=type=chace,target=/a b", 'unsupported mount type "chace" (did you mean cache?)'],
    ["RUN --mount=tagret=/a b", "unexpected key 'tagret' in 'tagret=/a' (did you mean target?)"],
    ["RUN --mount=target b", "invalid field 'target' must be a key=value pair"],
    ["RUN --mount=target=/a,size=1 b", "unexpected key 'size' for mount type 'bind'"],
    ["RUN --mount=target=/a,mode=755 b", 'mode not allowed for "bind" type mounts'],
    ["RUN --mount=type=secret b", "invalid secret mount. one of source, target required"],
    ["RUN --mount=type=cache,target=/a,mode=9 b", "invalid value 9 for mode"],
    ["RUN --mount=from=$a,target=/a b", /^'from' doesn't support variable expansion/],
    ["RUN <<EOF\na", "unterminated heredoc: a line with only EOF must end it"],
    [
      "RUN <<EOF\na\n  EOF\nUSER b",
      "unterminated heredoc: a line with only EOF must end it, but line 4 has spaces beside it",
    ],
    [`RUN ${"a".repeat(65_536)}`, "dockerfile line greater than max allowed size of 65535"],
    ["RUN a\0b", NUL_MESSAGE],
    ["# a\0b", NUL_MESSAGE],
  ] as [string, string | RegExp][]) {
    it(line.length > 80 ? `${line.slice(0, 20)}…` : JSON.stringify(line), () => {
      const error = errorOf(`FROM scratch\n${line}\n`);
      const prefix = "dockerfile parse error on line 2: ";
      equal(error.message.slice(0, prefix.length), prefix);
      check(error.message.slice(prefix.length), message);
    });
  }

  for (const [name, text, expected] of [
    ["an empty file", "", "the Dockerfile cannot be empty"],
    ["comments alone", "# a\n\n", "file with no instructions"],
    ["no stage", "ARG a\n", "dockerfile contains no stages to build"],
    [
      "an instruction before FROM",
      "RUN a\n",
      "dockerfile parse error on line 1: no build stage in current context: RUN must come after FROM",
    ],
    [
      "a directive given twice",
      "# escape=`\n# escape=`\n",
      "dockerfile parse error on line 2: only one escape parser directive can be used",
    ],
    [
      "a wrong escape character",
      "# escape=/\n",
      "dockerfile parse error on line 1: invalid escape token '/' does not match ` or \\",
    ],
    [
      "a wrong check option",
      "# check=slip=all\nFROM a",
      /^dockerfile parse error on line 1: failed to parse check options: invalid check option "slip=all"/,
    ],
    ["too many instructions", `FROM a\n${"USER b\n".repeat(10_000)}`, /more than 10000 instructions$/],
    ["a very long instruction", `FROM a\nRUN b\\\n${`${"c".repeat(60_000)}\\\n`.repeat(20)}`, /characters$/],
  ] as [string, string, string | RegExp][]) {
    it(`for ${name}`, () => check(errorOf(text).message, expected));
  }

  it("for invalid bytes in a here-document, even after a #", () => {
    const { message } = errorOf(Buffer.from("FROM a\nCOPY <<EOF /b\n# caf\xe9\nEOF\n", "latin1"));
    equal(message, "dockerfile parse error on line 2: the text is not valid UTF-8: save the file as UTF-8");
  });

  it("for text in another encoding", () => {
    const { message, lines } = errorOf(Buffer.from("FROM a\nENV b=caf\xe9\n", "latin1"));
    equal(message, "dockerfile parse error on line 2: the text is not valid UTF-8: save the file as UTF-8");
    deepEqual(lines, [{ start: 2, end: 2 }]);
  });

  it("for frontends other than Docker's, wherever they are named", () => {
    match(errorOf("# syntax=a/b:1\nFROM a").message, /line 1: syntax a\/b:1 is not supported/);
    match(errorOf("FROM a", { BUILDKIT_SYNTAX: "a/b" }).message, /syntax a\/b is not supported/);
    for (const known of [
      "docker/dockerfile",
      "docker.io/docker/dockerfile:1-labs",
      "mirror.lan:5000/docker/dockerfile-upstream:master@sha256:1",
    ]) {
      match(errorOf(`# syntax=${known}\nFORM a`).message, /line 2: unknown instruction/);
    }
  });
});

function check(message: string, expected: string | RegExp): void {
  if (typeof expected === "string") equal(message, expected);
  else match(message, expected);
}
