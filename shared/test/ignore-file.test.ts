import { deepEqual, throws } from "node:assert/strict";
import { IgnorePatterns, parseIgnoreFile } from "../src/text/mod.ts";

describe(".dockerignore", () => {
  it("has a cleaned pattern in each line that is not empty or a comment", () => {
    const text = "# a\n\n  b/ \n/c//d/../e\n./f\n **/*.tmp\n!  /g/\n #h\n.\n/\n";
    deepEqual(parseIgnoreFile(text), ["b", "c/e", "f", "**/*.tmp", "!g", "#h", ".", "/"]);
  });

  it("may come from Windows", () => {
    const utf16 = Buffer.from("\uFEFF#a\r\nü\r\n", "utf16le");
    for (const data of ["\uFEFF#a\r\nü\r\n", Buffer.from("\uFEFF#a\r\nü"), utf16]) {
      deepEqual(parseIgnoreFile(data), ["ü"]);
    }
  });

  it("is rejected if PowerShell's >> has appended a line in UTF-16", () => {
    const appended = Buffer.from("secret.env\r\n", "utf16le");
    for (const [start, line] of [
      ["node_modules\r\n", 2],
      ["a\nb\n# no line break", 3],
    ] as const)
      throws(() => parseIgnoreFile(Buffer.concat([Buffer.from(start), appended])), {
        message: new RegExp(`^\\.dockerignore:${line}:\\d+: the text contains a NUL character`),
      });
  });

  it("is rejected if a file with a byte-order mark was appended", () =>
    void throws(() => parseIgnoreFile("a\n\uFEFFsecret.env\n"), /line 2 has an invisible byte-order mark/));

  for (const pattern of ["a[", "[]", "[z-a]", "[a-]", "b\\"])
    it(`is rejected with the invalid pattern ${pattern}`, () =>
      void throws(() => parseIgnoreFile(pattern), /\.dockerignore: syntax error in pattern .* on line 1/));

  it("is rejected if a pattern could never match", () => {
    throws(
      () => parseIgnoreFile("a\n !\n", "x"),
      /^CreelError: failed to parse x: illegal exclusion pattern: "!"$/,
    );
    const latin1 = Buffer.from("# \xfc\na\n\xfc\n", "latin1");
    throws(
      () => parseIgnoreFile(latin1),
      /\.dockerignore:3:1: the text is not valid UTF-8: save the file as UTF-8/,
    );
  });
});

describe("patterns of .dockerignore", () => {
  it("treat all characters except * ? [ \\ as literals", () => {
    for (const character of "!\"#$%&'()+,-.:;<=>@]^_`{|}~ ü😀") {
      const patterns = new IgnorePatterns(parseIgnoreFile(`a${character}b`));
      deepEqual(
        [`a${character}b`, "axb", "ab"].map((path) => patterns.excludes(path)),
        [true, false, false],
      );
    }
  });

  for (const [patterns, excluded, kept] of [
    [
      ["a", "*.md"],
      ["a", "a/b", "x.md"],
      ["b", "d/x.md", "ab"],
    ],
    [["**/*.md", "!README.md"], ["x.md", "a/b/x.md", "a/README.md"], ["README.md"]],
    [["a/**/b"], ["a/b", "a/x/y/b/c"], ["a", "b"]],
    [["**"], ["a", "a/b"], []],
    [
      ["a?", "[x-z]", "\\*"],
      ["ab", "y", "*"],
      ["a", "a/b", "b", "c"],
    ],
    [
      ["[^a-c]x", "[.\\]]y"],
      ["dx", ".y", "]y"],
      ["ax", "ay"],
    ],
    [["dir", "!dir/keep"], ["dir/x"], ["dir/keep", "dir/keep/x"]],
    [
      ["a.b+c", "(d)"],
      ["a.b+c", "(d)"],
      ["aXb+c", "d"],
    ],
  ] as const) {
    it(patterns.join(" "), () => {
      const ignored = new IgnorePatterns([...patterns]);
      deepEqual(
        excluded.filter((path) => !ignored.excludes(path)),
        [],
      );
      deepEqual(
        kept.filter((path) => ignored.excludes(path)),
        [],
      );
    });
  }
});
