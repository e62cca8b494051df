import type { IncomingMessage } from "node:http";
import type { Build, BuildRequest } from "@creel/builder";
import { CreelError, invalid } from "@creel/shared";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import type { FastifyReply, FastifyRequest } from "fastify";
import { bytesToKeep } from "../backend/build-cache-limit.ts";
import { checkEntitlements, INSECURE } from "../buildkit/entitlements.ts";
import { remoteContexts } from "../buildkit/frontend/contexts.ts";
import type { Sessions } from "../buildkit/sessions.ts";
import type { BuildTarget, BuildTargets } from "../buildkit/targets.ts";
import { BuildkitOutput } from "../buildkit/trace-output.ts";
import type { ApiContext } from "../context.ts";
import { BuildIds } from "../http/build-ids.ts";
import { EventLines } from "../http/event-lines.ts";
import { firstText, type Query } from "../http/query.ts";
import { CONFIG_HEADER, readRegistryConfig, registryKey } from "../http/registry-auth.ts";
import { closableBody, discardBody } from "../http/request-body.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal } from "../http/stream.ts";
import { toCacheLimits, toPruneRequest } from "../map/build-cache.ts";
import {
  type BuildLine,
  type BuildOutput,
  ClassicOutput,
  LastLines,
  RecentImages,
} from "../map/build-output.ts";
import { type BuildOptions, toBuildOptions } from "../map/build-request.ts";

/** The `buildid` prefix of a request that only uploads the context for another request's build. */
const UPLOAD_PREFIX = "upload-request:";
/**
 * How long the last line waits until the build's files are deleted. After a failure, a retry may need their
 * disk space.
 */
const DELETION_MS = { succeeded: 100, failed: 5_000 };
/** Docker Hub's name in the credentials of a session. */
const HUB_IN_SESSIONS = "registry-1.docker.io";

type BuildCall = FastifyRequest<{ Querystring: Query }>;

/** `POST /build`, which SDKs use, and the build cache. BuildKit's API is in ../buildkit. */
export function buildHandlers(rest: RestTable, context: ApiContext, targets: BuildTargets): void {
  const state = { ids: new BuildIds(), images: new RecentImages() };
  const { ids } = state;

  rest.add("POST /build", { access: "deploy:build", streamsBody: true }, async (request, reply) => {
    const id = firstText(request.query, "buildid");
    if (id.startsWith(UPLOAD_PREFIX)) {
      await ids.giveUpload(id.slice(UPLOAD_PREFIX.length), request.raw);
      return "";
    }
    try {
      await serveBuild(context, state, await targets.of(request.headers), request, reply);
    } catch (error) {
      await discardBody(request.raw);
      throw error;
    }
  });

  rest.add("POST /build/cancel", "deploy:build", ({ query }, reply) => {
    const id = firstText(query, "id");
    if (id === "") throw invalid("build ID not provided");
    ids.cancel(id);
    reply.code(200).send();
  });

  rest.add("POST /build/prune", "admin:build", async ({ query }) => {
    const request = toPruneRequest(query, context.clock.now());
    if (!request) return { CachesDeleted: [], SpaceReclaimed: 0 };
    const keepBytes = await bytesToKeep(context.engine, toCacheLimits(query));
    const { records, size } = await context.engine.builds.prune({ ...request, keepBytes });
    return { CachesDeleted: records.map((record) => record.id), SpaceReclaimed: size };
  });
}

/** Runs a build. An error before the first line becomes an error response, a later one the last line. */
async function serveBuild(
  context: ApiContext,
  { ids, images }: { ids: BuildIds; images: RecentImages },
  { builder, sessions }: BuildTarget,
  request: BuildCall,
  reply: FastifyReply,
): Promise<void> {
  const options = toBuildOptions(request.query);
  checkEntitlements(context, options.entitlements);
  const run = { ...options.request.run, allowInsecure: options.entitlements.includes(INSECURE) };
  const namedContexts = remoteContexts(options.contexts);
  const credentials = credentialsOf(sessions, options, request);
  const running = ids.add(options.id);
  const signal = AbortSignal.any([disconnectSignal(reply.raw), running.signal]);
  const response = new EventLines(reply, request.raw);
  const output: BuildOutput =
    options.version === "2"
      ? new BuildkitOutput(context.clock)
      : new ClassicOutput(images, { isRemote: isUrl(options.remote) });
  // with `q`, everything is sent only if the build fails
  const quiet = new LastLines();
  const send = (lines: BuildLine[]) => (options.quiet ? quiet.add(lines) : response.add(lines));
  let build: Build | undefined;
  /** Steps that are interrupted after a failure are not reported. */
  let hasFailed = false;
  try {
    // clients open the session at the same time
    if (options.request.session !== "") await sessions.wait(options.request.session, signal);
    const from = await contextOf(options, ids, request.raw);
    // the output waits for the end of the body, which the builder reads only if it has the context or the Dockerfile
    if (options.remote !== "" && !options.isDockerfileInBody) request.raw.resume();
    build = await builder.begin((event) => hasFailed || send(output.event(event)), signal);
    // no release of `creel` sends a User-Agent; it gets the same images as BuildKit's clients
    const classic = request.headers["user-agent"] === undefined ? undefined : options.request.classic;
    const result = await build.solve({
      ...options.request,
      ...from,
      run,
      namedContexts,
      credentials,
      classic,
    });
    const { target, names } = options;
    const image = target === "image" ? await build.exportImage(result, names) : "";
    if (target === "local" || target === "tar")
      await build.exportFiles(result, { format: target, session: options.request.session, exporter: "" });
    build.end();
    await build.waitUntilDeleted(DELETION_MS.succeeded);
    await response.end(options.quiet ? [{ stream: `${image}\n` }] : output.succeeded(image, names));
  } catch (error) {
    const failure = running.signal.aborted
      ? new CreelError("build_failed", { message: "Build cancelled" })
      : error;
    hasFailed = true;
    build?.end();
    await build?.waitUntilDeleted(DELETION_MS.failed);
    if (!response.started && quiet.lines.length === 0) throw failure;
    await response.end([...quiet.lines, ...output.failed(failure)]);
  } finally {
    running.remove();
    build?.end();
  }
}

/** Whether the daemon downloads the context. */
function isUrl(remote: string): boolean {
  return !["", "client-session", "upload-request"].includes(remote);
}

/** Determines the sources of the build context and the Dockerfile. */
async function contextOf(
  { id, remote, isDockerfileInBody, request: { session } }: BuildOptions,
  ids: BuildIds,
  body: IncomingMessage,
): Promise<Pick<BuildRequest, "context" | "dockerfile">> {
  if (remote === "") return { context: { kind: "archive", body: closableBody(body) }, dockerfile: undefined };
  if (remote === "upload-request") {
    if (id === "") throw invalid("build ID not provided");
    const upload = closableBody(await ids.takeUpload(id));
    return { context: { kind: "archive", body: upload }, dockerfile: undefined };
  }
  if (isUrl(remote)) return { context: { kind: "url", url: remote }, dockerfile: undefined };
  if (session === "") throw invalid("remote=client-session needs a session");
  return {
    context: { kind: "session", name: "context" },
    dockerfile: isDockerfileInBody
      ? { kind: "archive", body: closableBody(body) }
      : { kind: "session", name: "dockerfile" },
  };
}

/** Credentials for base images: from the request's header, or from the client's session. */
function credentialsOf(
  sessions: Sessions,
  { request: { session } }: BuildOptions,
  { headers }: BuildCall,
): (host: string) => Promise<RegistryAuth | undefined> {
  const given = readRegistryConfig(headers[CONFIG_HEADER]);
  return async (host) => {
    const key = registryKey(host);
    const auth = given.get(key);
    return auth ?? sessions.credentials(session, key === "docker.io" ? HUB_IN_SESSIONS : key);
  };
}
