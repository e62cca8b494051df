import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";

/** A block of commands of a manual page, with the lab host that runs it. */
export interface Block {
  page: string;
  line: number;
  node: string;
  commands: string;
}

/** The blocks of a page in docs/ that are marked `sh` or `sh NODE`; the default is the first node. */
export function commandsOf(page: string): Block[] {
  const text = readFileSync(join(root, "docs", page), "utf8");
  return [...text.matchAll(/^```sh *(\w*)\n(.*?)^```$/gms)].map((match) => ({
    page,
    line: text.slice(0, match.index).split("\n").length,
    node: match[1] || "node1",
    commands: match[2]!,
  }));
}
