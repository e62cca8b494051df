import { deepEqual, equal, throws } from "node:assert/strict";
import { syntaxError } from "../../src/parse/error.ts";
import { resolveMount } from "../../src/parse/instructions/mount.ts";
import { parseOnbuild } from "../../src/parse/onbuild.ts";
import type { RunMount } from "../../src/parse/types.ts";
import { argumentsOf } from "./support.ts";

const shell = (text: string) => ({ arguments: [text], shell: true, heredocs: [], script: false });
const exec = (...words: string[]) => ({ arguments: words, shell: false, heredocs: [], script: false });
const copy = {
  heredocs: [],
  from: "",
  chown: "",
  chmod: "",
  link: false,
  parents: false,
  exclude: [],
  checksum: "",
  keepGitDir: undefined,
  unpack: undefined,
};
const run = { mounts: [], network: "default", security: "sandbox", devices: [] };

describe("arguments of instructions", () => {
  for (const [line, expected] of [
    ["CMD echo  'a b'", { command: shell("echo  'a b'") }],
    ['CMD ["a", "b c"]', { command: exec("a", "b c") }],
    ["CMD []", { command: exec() }],
    ["CMD ['a']", { command: shell("['a']") }],
    ['ENTRYPOINT ["a"] b', { command: shell('["a"] b') }],
    ["ENV a=b c='d e' f=g\\ h", { pairs: pairs(["a", "b"], ["c", "'d e'"], ["f", "g\\ h"]) }],
    ["ENV a b=c  d", { pairs: pairs(["a", "b=c  d"]) }],
    ['LABEL "a b"=c d=', { pairs: pairs(['"a b"', "c"], ["d", ""]) }],
    ["ARG a b=c d=", { args: [arg("a"), arg("b", "c"), arg("d", "")] }],
    ["EXPOSE 80 443/tcp $PORT", { values: ["$PORT", "443/tcp", "80"] }],
    ["VOLUME /a /b", { values: ["/a", "/b"] }],
    ['VOLUME ["/a b"]', { values: ["/a b"] }],
    ["WORKDIR /a b", { value: "/a b" }],
    ["USER a:b", { value: "a:b" }],
    ["STOPSIGNAL SIGTERM", { value: "SIGTERM" }],
    ["MAINTAINER a <a@b>", { value: "a <a@b>" }],
    ['SHELL ["bash", "-c"]', { shell: ["bash", "-c"] }],
    ["ONBUILD  RUN a  b", { expression: "RUN a  b" }],
    ["HEALTHCHECK none", { healthcheck: { Test: ["NONE"] } }],
    ["HEALTHCHECK CMD a b", { healthcheck: { Test: ["CMD-SHELL", "a b"] } }],
    [
      'HEALTHCHECK --interval=1m30s --timeout=1.5s --start-period=0 --start-interval=20ms --retries=3 CMD ["a"]',
      {
        healthcheck: { Test: ["CMD", "a"], Interval: 90e9, Timeout: 1.5e9, StartInterval: 20e6, Retries: 3 },
      },
    ],
    ["RUN -x a", { ...run, command: shell("-x a") }],
    ["RUN -- --a", { ...run, command: shell("--a") }],
    [
      "RUN --network=none --security=insecure --device=v.com/d=x,required a",
      { ...run, network: "none", security: "insecure", devices: ["v.com/d=x,required"], command: shell("a") },
    ],
    [
      'RUN --mount=target=/a,RO --mount="type=cache,dst=/b c,sharing=locked" a',
      {
        ...run,
        command: shell("a"),
        mounts: [
          { type: "bind", options: { target: "/a", readonly: "true" } },
          { type: "cache", options: { target: "/b c", sharing: "locked" } },
        ],
      },
    ],
    [
      "COPY --from=a --chown=b:$c --chmod=u+x --link --parents --exclude=*.d --exclude=e f g h/",
      {
        ...copy,
        ...{
          sources: ["f", "g"],
          target: "h/",
          from: "a",
          chown: "b:$c",
          chmod: "u+x",
          link: true,
          parents: true,
        },
        exclude: ["*.d", "e"],
      },
    ],
    ['COPY --link=false ["a b", "c"]', { ...copy, sources: ["a b"], target: "c" }],
    [
      "ADD --checksum=sha256:1 --keep-git-dir=true --unpack=false a b",
      { ...copy, sources: ["a"], target: "b", checksum: "sha256:1", keepGitDir: true, unpack: false },
    ],
  ] as [string, unknown][]) {
    it(line, () => deepEqual(argumentsOf(line), expected));
  }

  it("of a trigger are read in the build that it runs in", () => {
    const lines = { start: 4, end: 4 };
    const { expression } = argumentsOf("ONBUILD COPY <<-A /b", "\t$c", "\tA");
    const { name, original, lines: place, ...rest } = parseOnbuild(expression as string, lines);
    deepEqual([name, original, place], ["COPY", "COPY <<-A /b", lines]);
    deepEqual(rest, {
      ...copy,
      sources: [],
      target: "/b",
      heredocs: [{ name: "A", content: "$c\n", expand: true }],
    });
  });
});

describe("mounts of RUN", () => {
  const resolve = (options: string) => {
    const [mount] = argumentsOf(`RUN --mount=${options} a`).mounts as RunMount[];
    return resolveMount(mount!, (word) => word.replace("$N", "7").replace("$TYPE", "cache"));
  };

  it("have typed values once variables are replaced", () => {
    const { mode, uid, size, readOnly, id } = resolve("type=cache,id=a$N,mode=07$N,uid=$N,target=/a");
    deepEqual([mode, uid, size, readOnly, id], [0o77, 7, 0, false, "a7"]);
    equal(resolve("type=tmpfs,size=1.5GiB,target=/a").size, 1.5 * 1024 ** 3);
    equal(resolve("type=$TYPE,sharing=locked,target=/a").type, "cache");
  });

  it("are read-only by default where they show files", () => {
    deepEqual(
      ["target=/a", "target=/a,rw", "type=ssh", "type=cache,target=/a,ro", "type=tmpfs,target=/a"].map(
        (options) => resolve(options).readOnly,
      ),
      [true, false, true, true, false],
    );
  });

  it("report wrong values that a variable brings", () => {
    let message = "";
    try {
      resolve("type=cache,target=/a,uid=x$N");
    } catch (error) {
      message = (error as Error).message;
    }
    equal(message, syntaxError("invalid value x7 for uid").message);
    throws(() => resolve("type=$TYPE,size=1,target=/a"), /unexpected key 'size' for mount type 'cache'/);
  });
});

function pairs(...list: [string, string][]): { key: string; value: string }[] {
  return list.map(([key, value]) => ({ key, value }));
}

function arg(key: string, value?: string): { key: string; value: string | undefined } {
  return { key, value };
}
