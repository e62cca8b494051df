import { compareWithReference, lookup, oneOf, sequence, some } from "../../shared/test/support/formats.ts";
import { splitCsv } from "../src/parse/instructions/csv.ts";
import { readDirectives } from "../src/parse/text/directives.ts";
import { Lines } from "../src/parse/text/lines.ts";
import { StatementReader } from "../src/parse/text/statements.ts";
import { expand, expandWords } from "../src/parse/variables.ts";

function statementsOf(text: string): string[][] {
  const lines = new Lines(text);
  const reader = new StatementReader(lines, readDirectives(lines).escape?.value ?? "\\");
  const statements: string[][] = [];
  for (let next = reader.next(); next; next = reader.next())
    statements.push([
      next.text.trim(),
      ...next.flags,
      ...next.heredocs.flatMap(({ name, raw }) => [name, raw]),
    ]);
  return statements;
}

describe("Dockerfiles, compared with BuildKit:", () => {
  it("lines, flags and here-documents", () => {
    const space = oneOf(" ", " ", "\t", " \\\n", " \\ \r\n ", " `\n", " \\\n # c\n\n");
    const word = oneOf("a", "é", "#", "b=c", "--d", '--e="f g"', "--h='\\a'", "--", '["i"]', "'<<j'", "\\\\");
    const heredoc = sequence(
      oneOf(" <<E", " <<-E", ' <<"E"', " 3<<E", " << E"),
      "\n",
      some(3, "a\n", "\tb \\\n", "# c\n", "\n", " E\n"),
      "E",
    );
    const line = sequence(
      oneOf("RUN", " copy", "ADD", "# c"),
      some(4, sequence(space, word)),
      oneOf("", "", heredoc),
      "\n",
    );
    compareWithReference(
      "dockerfile",
      sequence(oneOf("", "# escape=`\n", "\n# escape=`\n"), some(3, line)),
      statementsOf,
    );
  });

  const name = oneOf("SET", "EMPTY", "UNSET");
  const operator = oneOf(":-", "-", ":+", "+", "?", ":?", "#", "##", "%", "%%", "/a/", "//a/", "/?./");
  const modified = sequence("${", name, operator, some(2, "", ..."a.*? c", "'b'", "\\*", "$SET"), "}");
  const word = some(5, ..."aé '\"\\$}", sequence("$", name), sequence("${", name, "}"), modified, modified);

  it("variables", () => compareWithReference("word", word, (text) => expand(text, lookup)));
  // BuildKit loses the text before a variable with a modifier
  it("word splitting", () =>
    compareWithReference("words", word, (text) => expandWords(text, lookup), /.\$\{\w+[^\w}]/));
  it("the CSV of --mount", () => compareWithReference("csv", some(8, ...'a=,, ""\\'), splitCsv));
});
