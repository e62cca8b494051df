import { withoutTag, withTag } from "@creel/shared/image-reference";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { ApiContext } from "../context.ts";
import { sendProgress } from "../http/progress.ts";
import { type Query, text } from "../http/query.ts";
import { AUTH_HEADER, readRegistryAuth } from "../http/registry-auth.ts";
import { disconnectSignal } from "../http/stream.ts";
import { parsePlatform } from "../map/platform.ts";
import { toProgressMessages } from "../map/progress.ts";

/** `POST /images/create?fromImage=…`. As with dockerd, a name without a tag pulls all tags of the repository. */
export async function pullImage(
  context: ApiContext,
  { query, headers }: FastifyRequest<{ Querystring: Query }>,
  reply: FastifyReply,
): Promise<void> {
  // for all tags, some clients send the name with a trailing colon
  const ref = withTag(text(query, "fromImage").replace(/:$/, ""), text(query, "tag"));
  const request = {
    ref,
    platform: text(query, "platform"),
    allTags: ref === withoutTag(ref),
    auth: readRegistryAuth(headers[AUTH_HEADER]),
    registry: context.registry(),
    peerSocket: "",
    onlyPeers: false,
    cacheKey: "",
  };
  await sendProgress(
    toProgressMessages(context.engine.images.pull(request, { signal: disconnectSignal(reply.raw) })),
    reply,
  );
}

/** `POST /images/{name}/push`. Without `tag`, all tags of the repository are pushed. */
export async function pushImage(
  context: ApiContext,
  name: string,
  { query, headers }: FastifyRequest<{ Querystring: Query }>,
  reply: FastifyReply,
): Promise<void> {
  const ref = withTag(name, text(query, "tag"));
  const request = {
    ref,
    platform: parsePlatform(text(query, "platform")),
    allTags: ref === withoutTag(ref),
    auth: readRegistryAuth(headers[AUTH_HEADER]),
    registry: context.registry(),
  };
  await sendProgress(
    toProgressMessages(context.engine.images.push(request, { signal: disconnectSignal(reply.raw) })),
    reply,
  );
}
