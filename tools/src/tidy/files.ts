import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../root.ts";

/** A source file of the repository. */
export interface Source {
  /** Relative to the checkout. */
  path: string;
  text: string;
  lines: string[];
}

/** The files of the checkout that match the patterns, or all; also untracked ones. */
export function listFiles(...patterns: string[]): string[] {
  const options = { cwd: root, encoding: "utf8", maxBuffer: 16 << 20 } as const;
  return execFileSync("git", ["ls-files", "-co", "--exclude-standard", "--", ...patterns], options)
    .split("\n")
    .filter((path) => path !== "" && existsSync(join(root, path)));
}

/** All TypeScript and Rust sources except generated and vendored ones. */
export function sources(): Source[] {
  return listFiles("*.ts", "*.tsx", "*.rs", "*.mjs", ":!runtime-native/vendor").map(read);
}

/** All pages in Markdown. */
export function pages(): Source[] {
  return listFiles("*.md").map(read);
}

function read(path: string): Source {
  const text = readFileSync(join(root, path), "utf8");
  return { path, text, lines: text.split("\n") };
}
