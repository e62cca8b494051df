import { CreelError } from "@creel/shared";
import type { FileAction, Selection } from "@creel/shared/gen/engine/v1/build.ts";
import type { CopyTarget, FileOrigin, FilesAction } from "../plan/types.ts";
import { notInContext } from "./classic.ts";
import { below, type EngineFiles, literal, receive } from "./engine-files.ts";
import { gitSource } from "./git-identifier.ts";
import type { StepReport } from "./progress.ts";
import type { SolveContext } from "./solve-context.ts";

/**
 * A file action: its part of the cache key, and a function that fetches remote files and returns the engine's
 * message.
 */
export interface ResolvedAction {
  key: unknown;
  message(): Promise<FileAction>;
}

type FilesOf = (origin: FileOrigin) => Promise<EngineFiles>;

/** Resolves the inputs of an action. */
export async function resolveAction(
  context: SolveContext,
  action: FilesAction,
  filesOf: FilesOf,
  report: StepReport,
): Promise<ResolvedAction> {
  switch (action.kind) {
    case "directory": {
      const value = { path: action.path, owner: action.owner, mode: 0 };
      return { key: action, message: async () => ({ kind: { $case: "directory", value } }) };
    }
    case "inline": {
      const { target: path, name, owner, mode } = action;
      const value = { path, name, owner, mode, data: Buffer.from(action.content) };
      return { key: action, message: async () => ({ kind: { $case: "file", value } }) };
    }
    case "copy": {
      const files = await filesOf(action.origin);
      const paths = action.paths.map((path) => below(files, path));
      const { exclude, parents, unpack } = action;
      const selection = { source: files.source, paths, exclude, parents };
      const content = await checksum(context, selection).catch((error: unknown) => {
        throw context.request.classic && action.origin.kind === "context" ? notInContext(error) : error;
      });
      const flags = { unpack: unpack !== "never", unpackOnly: unpack === "always" };
      return {
        key: { kind: "copy", content, parents, ...flags, ...targetOf(action) },
        message: async () => copyMessage(selection, action, flags),
      };
    }
    case "url":
      await context.request.checkSource?.({ identifier: action.url });
      return resolveUrl(context, action, report);
    case "git":
      await context.request.checkSource?.(gitSource(action));
      return resolveGit(context, action, report);
  }
}

/** The content digest of a selection of files, excluding timestamps. */
export async function checksum(
  { build, engine, signal }: SolveContext,
  selection: Selection,
): Promise<string> {
  try {
    return (await engine.builds.checksum({ build, selection }, { signal })).digest;
  } catch (error) {
    if (!(error instanceof CreelError) || error.status >= 500) throw error;
    // such as a path that does not exist
    throw CreelError.withText(error.code, `failed to compute cache key: ${error.message}`, error);
  }
}

async function resolveUrl(
  { build, engine, signal, registry }: SolveContext,
  action: FilesAction & { kind: "url" },
  report: StepReport,
): Promise<ResolvedAction> {
  const { url, fileName, unpack } = action;
  const fetch = () => {
    const request = { build, url, fileName, checksum: action.checksum, unpack: false, registry: registry() };
    report.start();
    return receive(engine.builds.fetchUrl(request, { signal }), report, "downloading:", signal);
  };
  const files = action.checksum === "" ? await fetch() : undefined;
  return {
    key: { kind: "url", content: files?.digest ?? action.checksum, fileName, unpack, ...targetOf(action) },
    async message() {
      const { source } = files ?? (await fetch());
      const selection = { source, paths: [`/${literal(fileName)}`], exclude: [], parents: false };
      return copyMessage(selection, action, { unpack, unpackOnly: unpack });
    },
  };
}

async function resolveGit(
  { build, request, engine, signal, registry }: SolveContext,
  action: FilesAction & { kind: "git" },
  report: StepReport,
): Promise<ResolvedAction> {
  const { url, ref, subdirectory, keepGitDir, submodules, exclude } = action;
  const fetch = () => {
    const options = { url, ref, subdirectory, checksum: action.checksum, keepGitDir, submodules };
    const { session } = request;
    report.start();
    const replies = engine.builds.fetchGit({ ...options, build, session, registry: registry() }, { signal });
    return receive(replies, report, "fetching the repository:", signal);
  };
  const known = [action.checksum, ref].find((text) => /^([0-9a-f]{40}|[0-9a-f]{64})$/.test(text));
  const files = known === undefined ? await fetch() : undefined;
  const commit = files?.digest ?? known;
  return {
    key: { kind: "git", commit, subdirectory, keepGitDir, submodules, exclude, ...targetOf(action) },
    async message() {
      const { source } = files ?? (await fetch());
      const selection = { source, paths: ["/"], exclude, parents: false };
      return copyMessage(selection, action, { unpack: false, unpackOnly: false });
    },
  };
}

function targetOf({ target, owner, mode }: CopyTarget): CopyTarget {
  return { target, owner, mode };
}

function copyMessage(
  selection: Selection,
  action: CopyTarget,
  flags: { unpack: boolean; unpackOnly: boolean },
): FileAction {
  return { kind: { $case: "copy", value: { selection, ...targetOf(action), ...flags } } };
}
