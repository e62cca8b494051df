import type { Source } from "./files.ts";

const PURE = [
  "manager/src/state/store/",
  "manager/src/state/serving/",
  "manager/src/state/node-condition.ts",
  "manager/src/orchestration/loops/",
  "manager/src/orchestration/scheduler/",
];
const BANNED: [RegExp, string][] = [
  [/\bDate\b(?!\.UTC)/, "a clock (Date)"],
  [/\bperformance\.now\b/, "a clock (performance.now)"],
  [/\bMath\.random\b/, "randomness (Math.random)"],
  [/\b(randomBytes|randomUUID|getRandomValues|randomFillSync)\b/, "randomness"],
  [/from "node:(?!assert|util)/, "a node: module"],
  [/\bawait\b|\basync\b/, "async code"],
  [/\bset(Timeout|Interval|Immediate)\b/, "timers"],
  [/\bprocess\./, "process"],
];

/** Checks that the state machine, loops and scheduler are pure: time, randomness and ids come in with the action. */
export function checkPurity(files: Source[]): string[] {
  const complaints: string[] = [];
  for (const { path, lines } of files) {
    if (!PURE.some((folder) => path.startsWith(folder))) continue;
    for (const [i, line] of lines.entries()) {
      const code = line.replace(/\/\/.*$|^\s*\*.*$|\/\*.*?\*\//g, "").replace(/"[^"]*"(?!;?$)/g, '""');
      for (const [pattern, what] of BANNED) {
        if (pattern.test(code))
          complaints.push(`${path}:${i + 1}: uses ${what}: the state machine must be pure`);
      }
    }
  }
  return complaints;
}
