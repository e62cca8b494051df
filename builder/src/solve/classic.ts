import { CreelError, isCreelError, messageOf } from "@creel/shared";
import type { Dockerfile } from "../parse/types.ts";
import { PROXIES } from "../plan/arguments.ts";
import { writeImage } from "../plan/image-document.ts";
import type { Plan } from "../plan/plan.ts";
import { cacheKey } from "./keys.ts";
import type { CheckedPlan } from "./planner-thread.ts";
import type { SolveContext } from "./solve-context.ts";

/** The warning of dockerd's classic builder about build arguments that no `ARG` declares; empty if there are none. */
export function unusedArgsWarning(dockerfile: Dockerfile, plan: CheckedPlan, given: string[]): string {
  const instructions = [
    ...dockerfile.globalArgs,
    ...dockerfile.stages.flatMap((stage) => stage.instructions),
    ...plan.stages.flatMap(({ selected }) => selected.triggers),
  ];
  const declared = new Set(
    instructions.flatMap((each) => (each.name === "ARG" ? each.args.map(({ key }) => key) : [])),
  );
  const isBuiltIn = (name: string): boolean =>
    plan.globals.has(name) ||
    PROXIES.includes(name.toUpperCase()) ||
    /^(BUILDKIT_|SOURCE_DATE_EPOCH$)/.test(name);
  const unused = given.filter((name) => !declared.has(name) && !isBuiltIn(name)).sort();
  return unused.length === 0
    ? ""
    : `[Warning] One or more build-args [${unused.join(" ")}] were not consumed\n`;
}

/**
 * The time of the first run of a build that only changes its base's configuration, in nanoseconds; undefined
 * for other builds. BuildKit gives such an image the time of its base. The time is stored in the build cache,
 * so that a rebuild has the same id.
 */
export async function timeOfConfiguration(
  { build, engine, signal }: SolveContext,
  { stages, image }: Plan,
  useCache: boolean,
): Promise<bigint | undefined> {
  const instructions = stages.flatMap((stage) => stage.instructions);
  if (instructions.length === 0 || instructions.some(({ step }) => step)) return undefined;
  const document = writeImage(image, { diffIds: [], createdBy: () => undefined, epoch: undefined });
  const key = cacheKey({ kind: "configuration", document });
  const known = useCache ? await engine.builds.findStep({ build, key }, { signal }) : undefined;
  if (known?.image) return BigInt(known.createdNanos);
  const record = { key, description: "time of an image's configuration", kind: "regular" };
  const request = { build, record, image: "", actions: [], maxMtimeSeconds: 0 };
  for await (const { kind } of engine.builds.writeFiles(request, { signal }))
    if (kind?.$case === "result") return BigInt(kind.value.createdNanos);
  return undefined;
}

/**
 * Rewrites the error for a file that is missing from the context to the classic builder's message, which
 * names the usual cause.
 */
export function notInContext(error: unknown): unknown {
  const [message, ending] = [messageOf(error), '": not found'];
  const start = message.indexOf('"/', message.lastIndexOf("\n"));
  if (!isCreelError(error) || start < 0 || !message.endsWith(ending)) return error;
  const path = message.slice(start + 2, -ending.length);
  const text = `file not found in build context or excluded by .dockerignore: stat ${path}: file does not exist`;
  return CreelError.withText(error.code, text, error);
}
