import { posix } from "node:path";
import { readFile } from "./definition.ts";
import { type EngineFiles, imageSource, literal, NO_FILES } from "./engine-files.ts";
import { planner } from "./planning.ts";
import type { SolveContext } from "./solve-context.ts";

/**
 * Clients of the classic API apply .dockerignore themselves, but always send that file and the Dockerfile,
 * which the engine needs. If .dockerignore excludes these two, they must be hidden from steps.
 */
export async function withoutBuildFiles(context: SolveContext, files: EngineFiles): Promise<EngineFiles> {
  const { build, engine, request, signal } = context;
  const text = await readFile(context, files, ".dockerignore");
  if (text === undefined) return files;
  const names = [".dockerignore", posix.resolve("/", request.filename || "Dockerfile").slice(1)];
  const exclude = (await planner.run(".dockerignore", "ignoredAmong", names, text)).map(literal);
  if (exclude.length === 0) return files;
  const selection = { source: files.source, paths: [literal(files.root)], exclude, parents: false };
  const flags = { target: "/", owner: "", mode: "", unpack: false, unpackOnly: false };
  const actions = [{ kind: { $case: "copy" as const, value: { selection, ...flags } } }];
  const record = { key: "", description: "[internal] load build context", kind: "source.local" };
  const writeFiles = { build, record, image: "", actions, maxMtimeSeconds: 0 };
  for await (const { kind } of engine.builds.writeFiles(writeFiles, { signal }))
    if (kind?.$case === "result") return { ...NO_FILES, source: imageSource(kind.value.image) };
  return files;
}
