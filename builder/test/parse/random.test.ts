import { deepEqual, ok } from "node:assert/strict";
import { isCreelError, seededRandom } from "@creel/shared";
import { parseDockerfile } from "../../src/parse/dockerfile.ts";
import { DockerfileError } from "../../src/parse/error.ts";
import { expandHeredoc, expandWords } from "../../src/parse/variables.ts";
import { instructionsOf } from "./support.ts";

const seed = Number(process.env.CREEL_TEST_SEED);
const ROUNDS = 3_000;

const KEYWORDS =
  "FROM RUN COPY ADD ENV LABEL ARG CMD ENTRYPOINT EXPOSE VOLUME USER WORKDIR STOPSIGNAL HEALTHCHECK ONBUILD SHELL MAINTAINER copy Frmo".split(
    " ",
  );
const WORDS = [
  ..."a b=c $d ${e:-f} ${g ${h%%*i} ' \" \\ ` [ ] ( ) < > # = : - -- --from=j --link --mount=type=cache,target=/k".split(
    " ",
  ),
  ..."<<EOF <<-EOF <<'EOF' 3<<EOF AS CMD NONE && | é \u{1f600} \u00a0 \0 \t".split(" "),
  '["l", "m"]',
  "['n']",
  " ",
  "\\\n",
  "\\\n# o\n",
  "\r\n",
  "\n",
  "\nEOF\n",
  "# escape=`\n",
  "# check=skip=all\n",
];

describe(`random Dockerfiles (CREEL_TEST_SEED=${seed})`, () => {
  const random = seededRandom(seed);
  const pick = <T>(list: T[]) => list[Math.floor(random.next() * list.length)]!;
  const words = (most: number) =>
    Array.from({ length: 1 + Math.floor(random.next() * most) }, () => pick(WORDS)).join(
      random.next() < 0.8 ? " " : "",
    );

  it("are read or refused, with lines that exist", () => {
    let read = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const count = Math.floor(random.next() * 4);
      const lines = Array.from({ length: count }, () => `${pick(KEYWORDS)} ${words(5)}`);
      const text = [random.next() < 0.1 ? words(3) : "FROM a", ...lines].join("\n");
      const last = text.split("\n").length;
      const check = (ranges: { start: number; end: number }[]) => {
        for (const { start, end } of ranges) {
          ok(
            1 <= start && start <= end && end <= last,
            `lines ${start} to ${end} of ${JSON.stringify(text)}`,
          );
        }
      };
      try {
        const { globalArgs, stages, warnings } = parseDockerfile(text, "Dockerfile");
        const all = [...globalArgs, ...stages.flatMap(({ from, instructions }) => [from, ...instructions])];
        check(all.map((instruction) => instruction.lines));
        check(warnings.flatMap((warning) => warning.lines));
        for (const [i, { lines: place }] of all.entries()) {
          ok(i === 0 || place.start > all[i - 1]!.lines.end, `order of lines in ${JSON.stringify(text)}`);
        }
        read++;
      } catch (error) {
        if (!(error instanceof DockerfileError)) throw error;
        check(error.lines);
      }
    }
    ok(read > ROUNDS / 20, `only ${read} were valid`);
  });

  it("have words that are expanded or refused", () => {
    for (let round = 0; round < ROUNDS; round++) {
      const text = words(6);
      for (const action of [expandWords, expandHeredoc]) {
        try {
          action(text, (name) => (name === "d" ? "x *y" : undefined));
        } catch (error) {
          if (!isCreelError(error, "dockerfile_invalid")) throw error;
        }
      }
    }
  });

  it("mean the same if a line is continued at any space", () => {
    for (const line of ["RUN a 'b c' && d", "COPY --from=a b c d/", "ENV a=b c='d e'", 'CMD [ "a", "b" ]']) {
      const continued = line.replace(/ /g, () => pick([" ", " \\\n", " \\\n# x\n", " \\  \n\n"]));
      const [plain] = instructionsOf(line);
      const [other] = instructionsOf(continued);
      deepEqual({ ...other, lines: undefined }, { ...plain, lines: undefined }, JSON.stringify(continued));
    }
  });
});
