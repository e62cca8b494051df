import type { PackageName } from "./packages.ts";

/** `npm run test:unit`, `npm test` and `npm run test:long`. Each includes the one before. */
export type Tier = "unit" | "quick" | "long";

/** The quick tier has two parts: `npm test` runs the main one, and CI also the rest. */
export type Part = "main" | "rest" | "all";

/** One process of a test run. */
export interface Stage {
  name: string;
  area: string;
  command: string[];
  /** The test files, which are appended to the command. */
  files?: string[];
  /** It finds only these packages' programs, and those of the base system. */
  needs?: PackageName[];
  /** Additional needs of individual files. If one is missing, the other files still run. */
  fileNeeds?: Record<string, PackageName[]>;
  /** Needs root, on a machine that can run containers. */
  root?: boolean;
  /** Runs in `npm test -- --rest`, not in a plain `npm test`. */
  rest?: boolean;
  /** Stages of one queue run in their order, one at a time. */
  queue?: string;
  /** Runs at the end, with no other stage beside it. */
  alone?: boolean;
}

/** All that a stage and its files need. */
export const needsOf = ({ needs = [], files = [], fileNeeds }: Stage): PackageName[] => [
  ...needs,
  ...files.flatMap((file) => fileNeeds?.[file] ?? []),
];

/** The tier that the arguments of tools/test.ts ask for. */
export function tierOf(args: string[]): Tier {
  if (args.includes("--unit")) return "unit";
  return args.includes("--long") ? "long" : "quick";
}

/** The part that the arguments ask for. Words select from both parts, unless an option names one. */
export function partOf(args: string[]): Part {
  if (tierOf(args) !== "quick") return "all";
  const named = (["main", "rest", "all"] as const).find((part) => args.includes(`--${part}`));
  return named ?? (args.every((arg) => arg.startsWith("--")) ? "main" : "all");
}

const FLAGS = [
  "--unit",
  "--long",
  "--list",
  "--reverse",
  "--no-skip",
  "--main",
  "--rest",
  "--all",
  "--oldest",
];

/** The arguments that select stages. */
export const wordsOf = (args: string[]): string[] =>
  args.filter((arg, i) => !FLAGS.includes(arg) && arg !== "--minutes" && args[i - 1] !== "--minutes");

/** The time limit of `--minutes N`; Infinity without one. Throws if that or `--oldest` is used wrongly. */
export function minutesOf(args: string[]): number {
  if (args.includes("--oldest") && tierOf(args) !== "long")
    throw new Error("--oldest is an option of npm run test:long");
  if (!args.includes("--minutes")) return Infinity;
  if (!args.includes("--oldest")) throw new Error("--minutes needs --oldest");
  const minutes = Number(args[args.indexOf("--minutes") + 1]);
  if (!(minutes > 0)) throw new Error("--minutes needs a positive number");
  return minutes;
}

/** The stages that the words select; all without words. A word is an area, or else part of a stage's name or of a test file's path. */
export function selectStages(stages: Stage[], words: string[]): Stage[] {
  if (words.length === 0) return stages;
  const areas = new Set(stages.map(({ area }) => area));
  const select = (some: string[]): Stage[] => {
    const matches = (text: string): boolean => some.some((word) => !areas.has(word) && text.includes(word));
    return stages.flatMap((stage) => {
      if (some.includes(stage.area) || matches(stage.name)) return [stage];
      const files = stage.files?.filter(matches) ?? [];
      return files.length > 0 ? [{ ...stage, files }] : [];
    });
  };
  const unknown = words.find((word) => select([word]).length === 0);
  if (unknown !== undefined)
    throw new Error(
      `no area, stage or file of this tier matches "${unknown}". Areas: ${[...areas].join(", ")}`,
    );
  return select(words);
}
