import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { root } from "../root.ts";
import { listFiles } from "./files.ts";

/** Its commands may be for another checkout. */
const CODE_BLOCK = /^```[\s\S]*?^```/gm;
const LINK = /\]\(([^)#\s:]+)(?:#[^)]*)?\)/g;
/** A source file or a page, by its name or the end of its path. */
const FILE = /(?<![\w./*{}$<>~-])(?:\.\.\/)*(?:[\w-]+\/)*[\w.-]*\w\.(?:ts|tsx|mjs|rs|proto|md)(?![\w/])/g;
const FOLDER = /(?<![\w./-])[\w-]+\/(?:src|test)(?:\/[\w-]+)+(?!\/?[\w*{<$-]|\/?\.[\w.])/g;
/** Setup generates this folder, so git does not list it. */
const GENERATED = "shared/src/gen";

/** Checks that the files and folders that pages name exist. */
export function checkPathsInDocs(): string[] {
  const all = [...listFiles(), GENERATED];
  const ends = new Set(
    all.flatMap((path) => {
      const parts = path.split("/");
      return parts.flatMap((_, from) =>
        parts.slice(from).map((_, n) => parts.slice(from, from + n + 1).join("/")),
      );
    }),
  );
  return all
    .filter((path) => path.endsWith(".md") && path !== "CHANGELOG.md")
    .flatMap((page) =>
      readFileSync(join(root, page), "utf8")
        .replace(CODE_BLOCK, (block) => block.replace(/.+/g, ""))
        .split("\n")
        .flatMap((line, i) => {
          const links = [...line.matchAll(LINK)].map(([, target = ""]) => target);
          const names = [FILE, FOLDER].flatMap((pattern) => line.replace(LINK, "").match(pattern) ?? []);
          return [
            ...links.filter((target) => !existsSync(join(root, posix.dirname(page), target))),
            ...names.filter((name) => !ends.has(name.replace(/^(\.\.\/)+/, ""))),
          ].map((dead) => `${page}:${i + 1}: there is no ${dead}`);
        }),
    );
}
