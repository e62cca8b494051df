import type { BuildSource } from "../types.ts";

/** BuildKit's identifier for a git repository: host and path, without the protocol. */
export function gitSource({
  url,
  ref,
  subdirectory,
}: Record<"url" | "ref" | "subdirectory", string>): BuildSource {
  const place = url.includes("://")
    ? url.replace(/^[^/]*\/\/([^/]*@)?/, "")
    : url.replace(/^[^@]*@([^:]*):\/?/, "$1/");
  const fragment = subdirectory === "" ? ref : `${ref}:${subdirectory}`;
  return { identifier: `git://${place}${fragment && `#${fragment}`}`, attributes: { "git.fullurl": url } };
}
