import { invalid } from "@creel/shared";
import { ListImagesRequest, type Progress } from "@creel/shared/gen/engine/v1/engine.ts";
import { repositoryOf, splitReference, withoutTag } from "@creel/shared/image-reference";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { ApiContext } from "../context.ts";
import { receiveArchive, sendArchive } from "../http/archive.ts";
import { download } from "../http/download.ts";
import { sendProgress } from "../http/progress.ts";
import { flag, type Query, text, texts } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal } from "../http/stream.ts";
import { hasVersion } from "../http/version.ts";
import { checkImagePlatform, checkNodePlatform } from "../images/image-platform.ts";
import { importedConfig } from "../map/new-image-config.ts";
import { toImportMessages, toProgressMessages } from "../map/progress.ts";
import { pullImage } from "./pull-push.ts";

/** Image load, import and save. The archives are streamed between the client and the engine. */
export function imageArchiveHandlers(rest: RestTable, context: ApiContext): void {
  const { images } = context.engine;

  rest.add("POST /images/load", { access: "deploy:image", streamsBody: true }, async (request, reply) => {
    const quiet = flag(request.query, "quiet");
    for (const platform of archivePlatforms(request)) await checkNodePlatform(context, platform);
    const signal = disconnectSignal(reply.raw);
    await sendProgress(
      toProgressMessages(
        keepingTags(context, receiveArchive(context, reply, images.load({ quiet }, { signal }))),
      ),
      reply,
    );
  });

  rest.add("POST /images/create", { access: "deploy:image", streamsBody: true }, async (request, reply) => {
    const { query } = request;
    const source = text(query, "fromSrc");
    if (text(query, "fromImage") !== "") return pullImage(context, request, reply);
    if (source === "") throw invalid("either fromImage or fromSrc must be given");
    const signal = disconnectSignal(reply.raw);
    const config = importedConfig(texts(query, "changes"));
    const body = source === "-" ? request.raw : await download(context, source, signal);
    const { repo, tag } = splitRepo(text(query, "repo"), text(query, "tag"));
    const progress = images.import(
      {
        repo,
        tag,
        message: text(query, "message"),
        config,
        platform: text(query, "platform"),
      },
      { signal },
    );
    await sendProgress(toImportMessages(receiveArchive(context, reply, progress, body)), reply);
  });

  rest.add("GET /images/get", "admin:image", async (request, reply) => {
    const names = texts(request.query, "names").flatMap((name) => name.split(","));
    for (const name of names)
      for (const platform of archivePlatforms(request)) await checkImagePlatform(context, name, platform);
    await saveImages(context, names, reply);
  });
}

/** The platforms to save or load. Before API 1.52, a request has one. */
export function archivePlatforms(
  request: Pick<FastifyRequest, "raw"> & { query: Query<"platform"> },
): string[] {
  return texts(request.query, "platform").slice(hasVersion(request, "1.52") ? 0 : -1);
}

/** Marks loaded tags as user-owned, even if `creel up` had built the same image. */
async function* keepingTags(
  { stackTags }: ApiContext,
  progress: AsyncIterable<Progress>,
): AsyncGenerator<Progress> {
  for await (const event of progress) {
    if (event.kind?.$case === "done") for (const ref of event.kind.value.refs) await stackTags?.forget(ref);
    yield event;
  }
}

/** Sends the images as a `docker save` archive. A name without a tag stands for all of its tags. */
export async function saveImages(context: ApiContext, names: string[], reply: FastifyReply): Promise<void> {
  const hasTag = (name: string): boolean => withoutTag(name) !== name;
  const images = names.every(hasTag)
    ? []
    : (await context.engine.images.list(ListImagesRequest.fromPartial({ all: true }))).images;
  const refs = names.flatMap((name) => {
    if (hasTag(name)) return name;
    const tags = images.flatMap(({ repoTags }) =>
      repoTags.filter((tag) => repositoryOf(tag) === repositoryOf(name)),
    );
    return tags.length > 0 ? tags.sort() : name;
  });
  await sendArchive(context, reply, (options) => context.engine.images.save({ refs }, options));
}

function splitRepo(repo: string, tag: string): { repo: string; tag: string } {
  const parts = splitReference(repo);
  return tag !== "" || parts.digest ? { repo, tag } : { repo: parts.repository, tag: parts.tag ?? "" };
}
