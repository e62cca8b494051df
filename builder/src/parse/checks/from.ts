import { parseReference } from "@creel/shared/image-reference";
import { nearest } from "@creel/shared/text";
import { parsePlatform } from "../../values/platform.ts";
import type { ArgInstruction, Stage } from "../types.ts";
import { expand, recordUse } from "../variables.ts";
import type { Checker } from "./checker.ts";

const NODE = { os: "linux", architecture: "amd64", variant: "" };
/** The predefined arguments that FROM can use without a declaration. Their values are placeholders. */
const PREDEFINED: [string, string][] = [
  ...["BUILD", "TARGET"].flatMap((prefix): [string, string][] => [
    [`${prefix}PLATFORM`, `${NODE.os}/${NODE.architecture}`],
    [`${prefix}OS`, NODE.os],
    [`${prefix}OSVERSION`, ""],
    [`${prefix}ARCH`, NODE.architecture],
    [`${prefix}VARIANT`, ""],
  ]),
  ["TARGETSTAGE", "default"],
];

/** The values of the `ARG`s before the first `FROM`; undefined if one is invalid. */
export function globalVariables(
  globalArgs: ArgInstruction[],
  buildArgs: Record<string, string>,
  escapeToken: string,
): Map<string, string> | undefined {
  const variables = new Map(PREDEFINED);
  for (const { key, value } of globalArgs.flatMap(({ args }) => args)) {
    const given = Object.hasOwn(buildArgs, key) ? buildArgs[key] : value;
    if (given === undefined) continue;
    const result = given === value ? tryExpand(given, (name) => variables.get(name), escapeToken) : given;
    if (result === undefined) return undefined;
    variables.set(key, result);
  }
  return variables;
}

/** Like `expand`, but returns undefined for an invalid word, which fails the build later. */
export function tryExpand(
  word: string,
  variables: (name: string) => string | undefined,
  escapeToken: string,
): string | undefined {
  try {
    return expand(word, variables, escapeToken);
  } catch {
    // the build itself reports a word that cannot be expanded
    return undefined;
  }
}

/** Checks that all FROM lines are valid with the defaults of their arguments. */
export function checkDefaults(
  stages: Stage[],
  globalArgs: ArgInstruction[],
  escapeToken: string,
  checker: Checker,
): void {
  const defaults = globalVariables(globalArgs, {}, escapeToken);
  if (defaults === undefined) return;
  for (const { from } of stages) {
    const image = tryExpand(from.image, (name) => defaults.get(name), escapeToken);
    if (image === undefined) return;
    if (parseReference(image) === undefined) checker.report("InvalidDefaultArgInFrom", [from.image], from);
  }
}

/** Checks the variables and the platform of a FROM line. */
export function checkFromVariables(
  { from, name }: Stage,
  globalArgs: ArgInstruction[],
  variables: Map<string, string>,
  escapeToken: string,
  checker: Checker,
): void {
  const declared = new Set([
    ...globalArgs.flatMap(({ args }) => args.map(({ key }) => key)),
    ...variables.keys(),
  ]);
  const use = (word: string) => {
    const { variables: lookup, ...used } = recordUse((name) => variables.get(name));
    const result = tryExpand(word, lookup, escapeToken);
    for (const missing of used.undefined) {
      if (declared.has(missing)) continue;
      checker.report("UndefinedArgInFrom", [missing, nearest(missing, declared) ?? ""], from);
    }
    return { result, ...used };
  };
  use(from.image);
  if (from.platform === "") return;
  const { result, defined, undefined: missing } = use(from.platform);
  if (result === undefined || missing.size > 0) return;
  if (defined.size === 0) {
    if (!namesPlatform(name, result)) {
      checker.report("FromPlatformFlagConstDisallowed", [result], from);
    }
  } else if (
    defined.size === 1 &&
    defined.has("TARGETPLATFORM") &&
    result === variables.get("TARGETPLATFORM")
  ) {
    checker.report("RedundantTargetPlatform", [from.platform], from);
  }
}

/** Whether a stage targets a platform on purpose: its name contains the OS or the architecture. */
function namesPlatform(stage: string, platform: string): boolean {
  try {
    const { os, architecture } = parsePlatform(platform, NODE);
    return stage.includes(os) || stage.includes(architecture);
  } catch {
    // an invalid platform fails the build later
    return true;
  }
}
