import { deepEqual, equal, throws } from "node:assert/strict";
import { familiarName, formatReference, parseReference } from "@creel/shared/image-reference";
import { parseGitSource } from "../../src/plan/git-source.ts";
import { duration, quote } from "../../src/values/go-format.ts";
import { formatPlatform, parsePlatform } from "../../src/values/platform.ts";

describe("values as Go prints them", () => {
  for (const [nanos, text] of [
    [0, "0s"],
    [1, "1ns"],
    [1500, "1.5µs"],
    [20e6, "20ms"],
    [1.5e9, "1.5s"],
    [90e9, "1m30s"],
    [3600e9, "1h0m0s"],
    [3661.25e9, "1h1m1.25s"],
  ] as const) {
    it(`duration ${text}`, () => equal(duration(nanos), text));
  }

  it("quotes", () => {
    equal(quote('a "b" \\ \n\t\x01 é \u200b 😀 $x'), '"a \\"b\\" \\\\ \\n\\t\\x01 é \\u200b 😀 $x"');
  });
});

describe("platforms", () => {
  const node = { os: "linux", architecture: "amd64", variant: "" };
  for (const [text, normal] of [
    ["linux/amd64", "linux/amd64"],
    ["linux/x86_64", "linux/amd64"],
    ["linux/arm64/v8", "linux/arm64"],
    ["linux/arm", "linux/arm/v7"],
    ["linux/arm/6", "linux/arm/v6"],
    ["linux/armel", "linux/arm/v6"],
    ["arm64", "linux/arm64"],
    ["Linux", "linux/amd64"],
  ] as const) {
    it(`${text} is ${normal}`, () => equal(formatPlatform(parsePlatform(text, node)), normal));
  }

  for (const text of ["", "a/b/c/d", "foo", "linux/"])
    it(`refuses "${text}"`, () => void throws(() => parsePlatform(text, node), /invalid platform/));
});

describe("image names", () => {
  const digest = `sha256:${"a".repeat(64)}`;
  for (const [text, full, familiar] of [
    ["alpine", "docker.io/library/alpine:latest", "alpine"],
    ["a/b:1", "docker.io/a/b:1", "a/b:1"],
    ["localhost/x", "localhost/x:latest", "localhost/x"],
    ["host:5000/x:y", "host:5000/x:y", "host:5000/x:y"],
    [`alpine@${digest}`, `docker.io/library/alpine@${digest}`, `alpine@${digest}`],
    ["index.docker.io/alpine", "docker.io/library/alpine:latest", "alpine"],
  ] as const) {
    it(text, () => {
      equal(formatReference(parseReference(text)!), full);
      equal(familiarName(text), familiar);
    });
  }

  for (const text of ["", "A", "a:", "a/:b", "a@sha256:1", "a b", "-a", "a//b"])
    it(`refuses "${text}"`, () => equal(parseReference(text), undefined));
});

describe("git sources", () => {
  const plain = { ref: "", subdirectory: "", checksum: "", keepGitDir: undefined, submodules: true };
  for (const [text, source] of [
    ["https://example.com/a.git", { url: "https://example.com/a.git" }],
    [
      "https://example.com/a.git#v1:x/../y/",
      { url: "https://example.com/a.git", ref: "v1", subdirectory: "y" },
    ],
    ["https://example.com/a.git#:x", { url: "https://example.com/a.git", subdirectory: "x" }],
    ["git://example.com/a", { url: "git://example.com/a" }],
    ["ssh://git@example.com:22/a", { url: "ssh://git@example.com:22/a" }],
    ["git@example.com:a/b.git#main", { url: "git@example.com:a/b.git", ref: "main" }],
    [
      "https://example.com/a.git?tag=v1&subdir=x",
      { url: "https://example.com/a.git", ref: "refs/tags/v1", subdirectory: "x" },
    ],
    [
      "https://example.com/a.git?keep-git-dir&submodules=false&commit=ab",
      { url: "https://example.com/a.git", keepGitDir: true, submodules: false, checksum: "ab" },
    ],
  ] as const) {
    it(text, () => deepEqual(parseGitSource(text), { ...plain, ...source }));
  }

  for (const text of [
    "a.git",
    "./a.git",
    "https://example.com/a",
    "https://example.com/a.git/",
    "ftp://x/a.git",
    "a:b",
    "",
  ])
    it(`"${text}" is none`, () => equal(parseGitSource(text), undefined));

  for (const [query, message] of [
    ["ref=a#b", /ref conflicts/],
    ["ref=a&ref=b", /multiple values/],
    ["foo=1", /unexpected query "foo"/],
    ["ref=", /has no value/],
    ["submodules=x", /invalid submodules value/],
  ] as const) {
    it(`refuses ?${query}`, () =>
      void throws(() => parseGitSource(`https://example.com/a.git?${query}`), message));
  }
});
