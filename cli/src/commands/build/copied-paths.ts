import { posix } from "node:path";
import { IgnorePatterns } from "@creel/shared/text";

/** Whether a `COPY` or `ADD` in any stage of a Dockerfile may copy this path of the context, or of the additional context `from`. */
export function mayCopy(dockerfile: string, path: string, from?: string): boolean {
  const lines = dockerfile.replace(/^[ \t]*#.*\n/gm, "").replace(/[\\`][ \t]*\r?\n/g, " ");
  const matches = (pattern: string): boolean => {
    const clean = posix.join("/", pattern).replace(/^\/|\/$/g, "");
    return clean === "" || new IgnorePatterns([clean]).excludes(path);
  };
  const isSource = (name = ""): boolean => from !== undefined && (name === from || name.includes("$"));
  if (
    [...lines.matchAll(/^[ \t]*FROM[ \t]+(?:--\S+[ \t]+)?(\S+)/gim)].some(([, base]) => from && base === from)
  )
    return true;
  return [...lines.matchAll(/^[ \t]*(?:COPY|ADD)[ \t](.*)/gim)].some(([, text = ""]) => {
    const words = (text.match(/"[^"]*"|[^\s"]+/g) ?? [])
      .filter((word) => !/^[[\],]$/.test(word))
      .map((word) => word.replace(/^["']|["']$/g, ""));
    const flags = (name: string): string[] =>
      words.filter((word) => word.startsWith(`--${name}=`)).map((word) => word.slice(name.length + 3));
    const [named] = flags("from");
    if ((named !== from && !isSource(named)) || flags("exclude").some(matches)) return false;
    const sources = words.filter((word) => !word.startsWith("--")).slice(0, -1);
    // A variable may stand for anything below the directory before it.
    return sources.some((source) => matches(source.replace(/[^/$]*\$.*/, "")));
  });
}
