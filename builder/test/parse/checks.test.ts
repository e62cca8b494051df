import { deepEqual, equal } from "node:assert/strict";
import { warning, warningsError } from "../../src/parse/checks/warning.ts";
import { parseDockerfile } from "../../src/parse/dockerfile.ts";
import { warningsOf } from "./support.ts";

/** A Dockerfile, and its warnings. */
const cases: [name: string, lines: string[], warnings: string[]][] = [
  [
    "names of stages",
    ["FROM a AS B", "FROM a AS b", "FROM a AS scratch"],
    [
      "1 StageNameCasing: Stage name 'B' should be lowercase",
      '2 DuplicateStageName: Duplicate stage name "b", stage names should be unique',
      '3 ReservedStageName: Stage name should not use the same name as reserved stage "scratch"',
    ],
  ],
  [
    "keywords in another case",
    ["FROM a as b", "USER c", "user d", "Cmd []"],
    [
      "1 FromAsCasing: 'as' and 'FROM' keywords' casing do not match",
      "3 ConsistentInstructionCasing: Command 'user' should match the case of the command majority (uppercase)",
      "4 ConsistentInstructionCasing: Command 'Cmd' should match the case of the command majority (uppercase)",
    ],
  ],
  [
    "empty lines in an instruction",
    ["FROM a", "RUN b \\", "", " c"],
    ["4 NoEmptyContinuation: Empty continuation line"],
  ],
  [
    "commands in shell form",
    ["FROM a AS b", "CMD c", 'SHELL ["d"]', "ENTRYPOINT e", "FROM b", "CMD f"],
    [
      "2 JSONArgsRecommended: JSON arguments recommended for CMD to prevent unintended behavior related to OS signals",
    ],
  ],
  [
    "old forms",
    ["FROM a", "MAINTAINER b", "ENV c d", "LABEL e f"],
    [
      "2 MaintainerDeprecated: Maintainer instruction is deprecated in favor of using label",
      '3 LegacyKeyValueFormat: "ENV key=value" should be used instead of legacy "ENV key value" format',
      '4 LegacyKeyValueFormat: "LABEL key=value" should be used instead of legacy "LABEL key value" format',
    ],
  ],
  [
    "instructions of which only the last counts",
    ["FROM a", "CMD []", "CMD []", "FROM a", "CMD []"],
    [
      "2 MultipleInstructionsDisallowed: Multiple CMD instructions should not be used in the same stage because only the last one will be used",
    ],
  ],
  [
    "relative directories",
    ["FROM a AS b", "ARG D=c", "WORKDIR $D", "WORKDIR d", "FROM b", "WORKDIR e", "FROM a", "WORKDIR $HOME/f"],
    ['3 WorkdirRelativePath: Relative workdir "c" can have unexpected results if the base image changes'],
  ],
  [
    "secrets",
    ["FROM a", "ARG NPM_TOKEN TOKEN_FILE", "ENV password=b monkey=c DB_PSW=d"],
    [
      '2 SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (ARG "NPM_TOKEN")',
      '3 SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (ENV "password")',
      '3 SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (ENV "DB_PSW")',
    ],
  ],
  [
    "ports",
    ["FROM a", "ENV P=TCP", "EXPOSE 80/$P 1:2 [::1]:3:4 5/udp"],
    [
      "3 ExposeInvalidFormat: EXPOSE instruction should not define an IP address or host-port mapping, found '1:2'",
      "3 ExposeProtoCasing: Defined protocol '80/TCP' in EXPOSE instruction should be lowercase",
      "3 ExposeInvalidFormat: EXPOSE instruction should not define an IP address or host-port mapping, found '[::1]:3:4'",
    ],
  ],
  [
    "arguments of FROM",
    ["ARG TAG", "FROM a:$TAG", "FROM --platform=$BULIDPLATFORM a"],
    [
      "2 InvalidDefaultArgInFrom: Default value for ARG a:$TAG results in empty or invalid base image name",
      "3 UndefinedArgInFrom: FROM argument 'BULIDPLATFORM' is not declared (did you mean BUILDPLATFORM?)",
    ],
  ],
  [
    "platforms",
    [
      "FROM --platform=${TARGETPLATFORM} a",
      "FROM --platform=linux/x86_64 a",
      "FROM --platform=linux/amd64 a AS amd64",
    ],
    [
      "1 RedundantTargetPlatform: Setting platform to predefined ${TARGETPLATFORM} in FROM is redundant as this is the default behavior",
      '2 FromPlatformFlagConstDisallowed: FROM --platform flag should not use constant value "linux/x86_64"',
    ],
  ],
  [
    "one instruction that is excepted",
    ["FROM a", "# check=skip=MaintainerDeprecated // old", "MAINTAINER b"],
    [],
  ],
  ["rules that are off", ["# check=skip=JSONArgsRecommended,FromAsCasing", "FROM a as b", "CMD c"], []],
  [
    "comments, if asked for",
    ["# check=experimental=all", "# a b", "ARG c", "FROM a"],
    ["3 InvalidDefinitionDescription: Comment for ARG should follow the format: `# c <description>`"],
  ],
];

describe("build checks", () => {
  for (const [name, lines, expected] of cases) {
    it(`warn about ${name}`, () => {
      const byLine = (list: string[]) =>
        list.toSorted((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
      deepEqual(byLine(warningsOf(lines.join("\n"))), expected);
    });
  }

  it("name the page of the rule, and the stage that is concerned", () => {
    const { warnings } = parseDockerfile("FROM a\nFROM a\nCMD b", "");
    deepEqual(
      warnings.map(({ url, stage }) => [url, stage]),
      [["https://docs.docker.com/go/dockerfile/rule/json-args-recommended/", 1]],
    );
  });

  it("respect values and options that the build sets", () => {
    const text = "FROM a\nARG D=b\nWORKDIR $D\nMAINTAINER c";
    deepEqual(warningsOf(text, { D: "/d", BUILDKIT_DOCKERFILE_CHECK: "skip=MaintainerDeprecated" }), []);
  });

  it("end the build if the Dockerfile says so", () => {
    const dockerfile = parseDockerfile("# check=error=true\nFROM a\nCMD b\nCMD c", "");
    const error = warningsError(dockerfile, dockerfile.warnings);
    equal(
      error?.message,
      "lint violation found for rules: JSONArgsRecommended, MultipleInstructionsDisallowed",
    );
    equal(
      warningsError({ ...dockerfile, checks: { ...dockerfile.checks, error: false } }, dockerfile.warnings),
      undefined,
    );
  });

  it("of the plan have the same options", () => {
    const { checks } = parseDockerfile("# check=skip=UndefinedVar\nFROM a", "");
    const place = { lines: { start: 2, end: 2 } };
    equal(warning("UndefinedVar", ["a", ""], place, checks), undefined);
    equal(
      warning("UndefinedVar", ["PAHT", "PATH"], place, { ...checks, skip: [] })?.message,
      "Usage of undefined variable '$PAHT' (did you mean $PATH?)",
    );
  });
});
