import { CreelError } from "@creel/shared";
import type {
  BytesMessage,
  ControlServer,
  SolveRequest,
  SolveResponse,
} from "@creel/shared/gen/moby/buildkit/v1/control.ts";
import type { handleBidiStreamingCall } from "@grpc/grpc-js";
import { bytesToKeep } from "../backend/build-cache-limit.ts";
import type { ApiContext } from "../context.ts";
import type { AwaitableMap } from "./awaitable-map.ts";
import { checkEntitlements, INSECURE } from "./entitlements.ts";
import { toServiceError } from "./errors.ts";
import { exportResult, readOutputs } from "./exports.ts";
import type { Caller, Handlers } from "./grpc.ts";
import { Job } from "./job.ts";
import { OTHER_BUILDER } from "./other-builder.ts";
import { readSessionHeaders, type Sessions } from "./sessions.ts";
import type { Solver } from "./solver.ts";
import { parseFilters, toPruneRequests, toUsageRecord } from "./usage.ts";
import { buildkitVersion, describeWorker } from "./worker.ts";

/** How long a finished build's progress remains available, since the client's calls arrive in any order. */
const KEEP_MS = 10_000;

/** What both services of BuildKit's API share. */
export interface BuildkitContext {
  context: ApiContext;
  handlers: Handlers;
  jobs: AwaitableMap<Job>;
  sessions: Sessions;
  solver: Solver;
}

/** The service moby.buildkit.v1.Control. */
export function controlService(shared: BuildkitContext): ControlServer {
  const { context, handlers, jobs } = shared;
  const { builds } = context.engine;
  return {
    solve: handlers.unary((request, caller) => solve(shared, request, caller)),
    status: handlers.stream(async function* ({ ref }, { signal }) {
      const job = await jobs.get(ref, `no such build: ${ref}`, signal);
      yield* job.progress.read(signal);
    }),
    session: openSession(shared),
    listWorkers: handlers.unary(async () => ({ records: [await describeWorker(context)] })),
    info: handlers.unary(() => ({ version: buildkitVersion(context) })),
    diskUsage: handlers.unary(async ({ filter }) => {
      const replies = await Promise.all(
        parseFilters(filter, context.clock.now()).map((each) => builds.diskUsage({ filter: each })),
      );
      const records = new Map(replies.flatMap((reply) => reply.records).map((record) => [record.id, record]));
      return { records: [...records.values()].map(toUsageRecord) };
    }),
    prune: handlers.stream(async function* (request) {
      for (const each of toPruneRequests(
        request,
        await bytesToKeep(context.engine, request),
        context.clock.now(),
      )) {
        const { records } = await builds.prune(each);
        yield* records.map(toUsageRecord);
      }
    }),
  };
}

/** Runs a build to its end. Without a frontend in the request, the client describes it by calls of LLBBridge. */
async function solve(
  { context, jobs, solver }: BuildkitContext,
  request: SolveRequest,
  { signal }: Caller,
): Promise<SolveResponse> {
  const { ref, session, frontend, definition } = request;
  const other = jobs.peek(ref);
  if (other && !other.signal.aborted)
    throw new CreelError("conflict", { message: `there is already a build ${ref}` });
  const job = new Job(context, ref, session, signal);
  const remove = jobs.set(ref, job);
  try {
    const outputs = readOutputs(request);
    checkEntitlements(context, request.entitlements);
    job.allowInsecure = request.entitlements.includes(INSECURE);
    checkSourcePolicy(request);
    job.policySession = request.sourcePolicySession;
    job.cacheImports = request.cache?.imports ?? [];
    for (const { type } of request.cache?.exports ?? []) {
      if (type === "inline") job.inlineCache = true;
      else await job.note(`--cache-to type=${type} is ignored: use type=inline, or ${OTHER_BUILDER}`);
    }
    if (frontend === "" && definition === undefined) {
      const reference = await job.returned;
      return {
        exporterResponse: reference?.result ? await exportResult(job, reference.result, outputs) : {},
      };
    }
    const { frontendAttributes: options, frontendInputs: inputs } = request;
    const { reference, metadata } = await solver.solve(job, { frontend, options, inputs, definition });
    const texts = Object.entries(metadata).filter(([name]) => !name.startsWith("containerimage."));
    return {
      exporterResponse: {
        ...Object.fromEntries(texts.map(([name, value]) => [name, value.toString()])),
        ...(reference?.result && (await exportResult(job, reference.result, outputs))),
      },
    };
  } finally {
    job.end();
    context.clock.after(KEEP_MS, remove);
  }
}

/**
 * Rejects inline source policies. They are not evaluated, and ignoring them would allow the sources that they
 * forbid.
 */
function checkSourcePolicy({ sourcePolicy }: SolveRequest): void {
  if (sourcePolicy.length === 0) return;
  throw new CreelError("unsupported", {
    message: `source policies in JSON are not supported: build without EXPERIMENTAL_BUILDKIT_SOURCE_POLICY, or ${OTHER_BUILDER}`,
  });
}

/** Opens a session within this connection, and proxies it to the engine like `POST /session`. */
function openSession({ sessions }: BuildkitContext): handleBidiStreamingCall<BytesMessage, BytesMessage> {
  return async (call) => {
    try {
      call.pause();
      const { engine } = await sessions.open(
        readSessionHeaders(call.metadata.getMap() as Record<string, string>),
      );
      call.on("cancelled", () => engine.destroy());
      call.on("data", ({ data }: BytesMessage) => {
        if (!engine.write(data)) call.pause();
      });
      engine.on("drain", () => call.resume());
      call.once("end", () => engine.end());
      engine.on("data", (data: Buffer) => {
        if (!call.write({ data })) engine.pause();
      });
      call.on("drain", () => engine.resume());
      engine.once("close", () => call.end());
      call.resume();
    } catch (error) {
      call.emit("error", toServiceError(error));
    }
  };
}
