import { posix } from "node:path";
import { CreelError } from "@creel/shared";
import type { ContextSource } from "../types.ts";
import { type ContextFiles, isDirectory } from "./context-files.ts";
import type { EngineFiles } from "./engine-files.ts";
import { planner } from "./planning.ts";
import type { SolveContext } from "./solve-context.ts";

/** The Dockerfile as it was read. */
export interface Definition {
  /** Its path in the context. */
  name: string;
  text: Uint8Array;
  /** Patterns of `NAME.dockerignore`; undefined if there is none. */
  ignore: string[] | undefined;
  /** The digest of the step that loaded it. */
  step: string;
}

const MAX_SIZE = 16 * 1024 * 1024;

/** Loads the Dockerfile and its own ignore file. */
export async function loadDefinition(context: SolveContext, files: ContextFiles): Promise<Definition> {
  const { request, progress } = context;
  const wanted = request.filename || "Dockerfile";
  const source = request.dockerfile ?? request.context;
  const report = progress.step(`[internal] load build definition from ${posix.basename(wanted)}`);
  return await report.during(async () => {
    const ignoreFile = `${wanted}.dockerignore`;
    const lowerCase = posix.join(posix.dirname(wanted), "dockerfile");
    const names = posix.basename(wanted) === "Dockerfile" ? [wanted, lowerCase] : [wanted];
    const follow = [...names, ignoreFile].map((path) => posix.resolve("/", path).slice(1));
    const received = await files.load(source, { exclude: [], follow, keepAs: "" }, report);
    // a context that is just a Dockerfile stores it under this name, regardless of the requested one
    if (["upload", "url", "archive"].includes(source.kind) && wanted !== "Dockerfile")
      names.push("Dockerfile");
    for (const name of names) {
      const text = await readFile(context, received, name);
      if (text === undefined) continue;
      const ignore = await readFile(context, received, ignoreFile);
      return {
        name,
        text,
        ignore: ignore && (await planner.run(ignoreFile, "parseIgnoreFile", ignore, ignoreFile)),
        step: report.digest,
      };
    }
    throw new CreelError("dockerfile_invalid", {
      message: `failed to read dockerfile: open ${wanted}: no such file or directory`,
    });
  });
}

/** The patterns of a context's .dockerignore; `label` is the context's part of the step's name. */
export async function loadIgnoreFile(
  context: SolveContext,
  files: ContextFiles,
  source: ContextSource,
  label: string,
): Promise<string[]> {
  if (!isDirectory(source)) return [];
  const report = context.progress.step(`[${label}] load .dockerignore`);
  return await report.during(async () => {
    const filter = { exclude: [], follow: [".dockerignore"], keepAs: "" };
    const text = await readFile(context, await files.load(source, filter, report), ".dockerignore");
    return text === undefined ? [] : await planner.run(".dockerignore", "parseIgnoreFile", text);
  });
}

/** A small file's content; undefined if it does not exist. */
export async function readFile(
  { build, engine, signal }: SolveContext,
  { source, root }: EngineFiles,
  path: string,
): Promise<Buffer | undefined> {
  const absolute = posix.join(root, posix.resolve("/", path));
  const request = { build, source, path: absolute, maxSize: MAX_SIZE };
  const { exists, data } = await engine.builds.readFile(request, { signal });
  return exists ? Buffer.from(data) : undefined;
}
