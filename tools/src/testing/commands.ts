import { join } from "node:path";
import { root } from "../root.ts";

/** The command that runs a script of the checkout. */
export const node = (script: string, ...args: string[]): string[] => [
  process.execPath,
  join(root, script),
  ...args,
];

/** `--exit`: what a failed test leaves running would keep the process alive. */
export const MOCHA: string[] = node(
  "node_modules/mocha/bin/mocha.js",
  "--exit",
  "--forbid-only",
  "--no-color",
  "--reporter",
  join(root, "tools/src/reporter.cjs"),
);
