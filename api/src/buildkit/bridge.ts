import { posix } from "node:path";
import { CreelError, invalid } from "@creel/shared";
import type { FileStat, ListFilesReply } from "@creel/shared/gen/engine/v1/build.ts";
import type {
  LLBBridgeServer,
  Result,
  ReturnRequest,
  SolveRequest,
  SolveResponse,
  Stat,
} from "@creel/shared/gen/moby/buildkit/v1/frontend/gateway.ts";
import { type Metadata, status } from "@grpc/grpc-js";
import { toGoMode } from "../map/path-stat.ts";
import { frontendCapabilities, llbCapabilities } from "./capabilities.ts";
import type { BuildkitContext } from "./control.ts";
import { definitionOf } from "./definition.ts";
import { StatusError } from "./errors.ts";
import type { Caller } from "./grpc.ts";
import type { Job, Reference } from "./job.ts";
import { describeWorker } from "./worker.ts";

const BUILD_ID = "buildkit-controlapi-buildid";

/** The service moby.buildkit.v1.frontend.LLBBridge. */
export function bridgeService({ context, handlers, jobs, solver }: BuildkitContext): LLBBridgeServer {
  const jobOf = async ({ metadata, signal }: Caller): Promise<Job> => {
    const id = buildIdOf(metadata);
    const job = await jobs.get(id, `no such build: ${id}`, signal);
    if (!job.signal.aborted) return job;
    throw invalid(`the build ${id} has ended`);
  };
  const notFound = (path: string) =>
    new StatusError(status.NOT_FOUND, `open ${path}: no such file or directory`);
  const list = async (id: string, path: string): Promise<ListFilesReply & { file: FileStat }> => {
    const { job, files } = solver.reference(id);
    const { file, entries } = (files && (await job.files.list(files, path))) ?? {};
    if (file && entries) return { file, entries };
    throw notFound(path);
  };
  return {
    ping: handlers.unary(async () => ({
      frontendCapabilities,
      llbCapabilities,
      workers: [await describeWorker(context)],
    })),
    solve: handlers.unary(async (request, caller) => solve(solver, await jobOf(caller), request)),
    return: handlers.unary(async (request, caller) => {
      const job = await jobOf(caller);
      try {
        finish(job, request, (id) => solver.reference(id));
      } catch (error) {
        // Control.Solve returns this error
        job.fail(error);
      }
      return {};
    }),
    // results are already evaluated when Solve returns
    evaluate: handlers.unary(({ ref }) => {
      solver.reference(ref);
      return {};
    }),
    inputs: handlers.unary(() => ({ definitions: {} })),
    readFile: handlers.unary(async ({ ref, path, range }) => {
      const { job, files } = solver.reference(ref);
      const data = files && (await job.files.read(files, path));
      if (!data) throw notFound(path);
      const { offset = 0, length = 0 } = range ?? {};
      return { data: data.subarray(offset, length > 0 ? offset + length : undefined) };
    }),
    statFile: handlers.unary(async ({ ref, path }) => ({ stat: toStat((await list(ref, path)).file) })),
    readDir: handlers.unary(async ({ ref, path, includePattern }) => {
      const { entries } = await list(ref, path);
      const wanted = entries.filter(
        ({ name }) => includePattern === "" || posix.matchesGlob(name, includePattern),
      );
      return { entries: wanted.map(toStat) };
    }),
  };
}

function toStat({ name, mode, uid, gid, size, modifiedNanos, link }: FileStat): Stat {
  return { path: name, mode: toGoMode(mode), uid, gid, size, modifiedNanos, link };
}

function buildIdOf(metadata: Metadata): string {
  const id = metadata.get(BUILD_ID)[0]?.toString() ?? "";
  if (id === "") throw invalid(`the metadata ${BUILD_ID} is missing`);
  return id;
}

async function solve(
  solver: BuildkitContext["solver"],
  job: Job,
  request: SolveRequest,
): Promise<SolveResponse> {
  const { frontend, frontendOptions: options, frontendInputs: inputs, definition } = request;
  const { reference, metadata } = await solver.solve(job, { frontend, options, inputs, definition });
  const id = reference?.id ?? "";
  if (!request.allowResultReturn) return { ref: id, result: undefined };
  const result: Result["result"] = request.allowResultArrayRef
    ? { $case: "ref", value: { id, definition: reference && definitionOf(id) } }
    : { $case: "refDeprecated", value: id };
  return { ref: "", result: { result, metadata } };
}

/** Ends the client's part of a build: with a result, which Control.Solve then exports, or with an error. */
function finish(job: Job, { result, error }: ReturnRequest, find: (id: string) => Reference): void {
  if (error) throw new StatusError(error.code, error.message, error.details);
  const ids = referencesIn(result).filter((id) => id !== "");
  if (ids.length > 1) {
    throw new CreelError("unsupported", {
      message: "a build can have only one result: an image for one platform",
    });
  }
  job.return(ids[0] === undefined ? undefined : find(ids[0]));
}

function referencesIn(result: Result | undefined): string[] {
  const given = result?.result;
  switch (given?.$case) {
    case "ref":
      return [given.value.id];
    case "refs":
      return Object.values(given.value.refs).map(({ id }) => id);
    case "refDeprecated":
      return [given.value];
    case "refsDeprecated":
      return Object.values(given.value.refs);
    default:
      return [];
  }
}
