import { CreelError, invalid } from "@creel/shared";
import { VerifySchema } from "@creel/shared/api/images";
import { validStackName } from "@creel/shared/stack";
import type { ApiContext } from "../context.ts";
import { booleanFilter, parseFilters } from "../http/filters.ts";
import { flag, type Query, text, texts } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { checkImagePlatform } from "../images/image-platform.ts";
import { toImageFilter } from "../map/engine-filters.ts";
import { toHistory, toImageInspect, toImageListEntry } from "../map/image.ts";
import { untilNanos } from "../map/prune-filter.ts";
import { bodyOf } from "../schema/body.ts";
import { archivePlatforms, saveImages } from "./image-archives.ts";
import { pushImage } from "./pull-push.ts";

const LIST_FILTERS = ["before", "dangling", "label", "reference", "since", "until"];
const readVerify = bodyOf(VerifySchema);

export function imageHandlers(rest: RestTable, context: ApiContext): void {
  const { images, engine } = context.engine;

  rest.add("GET /images/json", "read:image", async (request) => {
    const { query } = request;
    const parsed = parseFilters(text(query, "filters"), LIST_FILTERS);
    const legacy = text(query, "filter");
    if (legacy !== "") parsed.set("reference", [...(parsed.get("reference") ?? []), legacy]);
    const now = context.clock.now();
    // the engine compares whole seconds
    const filter = { ...toImageFilter(parsed, now), untilSeconds: undefined };
    const until = untilNanos(parsed, now);
    const sizes = flag(query, "shared-size");
    const found = (await images.list({ all: flag(query, "all"), filter, sizes })).images;
    return found
      .filter(({ createdNanos }) => until.every((time) => BigInt(createdNanos) < time))
      .sort((a, b) => (BigInt(b.createdNanos) > BigInt(a.createdNanos) ? 1 : -1))
      .map((image) => ({ ...toImageListEntry(image), ...(sizes && { SharedSize: image.sharedSize }) }));
  });

  rest.add("POST /images/prune", "admin:image", async (request) => {
    const parsed = parseFilters(text(request.query, "filters"), ["dangling", "until", "label", "label!"]);
    const all = booleanFilter(parsed, "dangling") === false;
    parsed.delete("dangling");
    const reply = await images.prune({
      all,
      filter: toImageFilter(parsed, context.clock.now()),
      keep: context.cluster.needs().images,
    });
    return { ImagesDeleted: removed(reply), SpaceReclaimed: reply.freedBytes };
  });

  rest.add("POST /creel/images/verify", "admin:image", async (request) => {
    const { Names, Repair } = readVerify(request.body);
    const verified = await images.verify({ refs: Names ?? [], repair: Repair ?? false });
    return {
      Images: verified.images,
      Bytes: verified.bytes,
      Faults: verified.faults.map((fault) => ({
        Image: fault.image,
        Digest: fault.digest,
        Text: fault.text,
      })),
    };
  });

  const inspect = async (name: string, query: Query) => {
    await checkImagePlatform(context, name, text(query, "platform"));
    return images.inspect({ ref: name });
  };

  rest.add("GET /images/*name/json", "deploy:image", async ({ params, query }) => {
    const [image, info] = await Promise.all([inspect(params.name, query), engine.info({})]);
    return toImageInspect(image, info.storageDriver);
  });

  rest.add("GET /images/*name/history", "deploy:image", async ({ params, query }) =>
    toHistory(await inspect(params.name, query)),
  );

  rest.add("GET /images/*name/get", "admin:image", async (request, reply) => {
    const { name } = request.params;
    for (const platform of archivePlatforms(request)) await checkImagePlatform(context, name, platform);
    await saveImages(context, [name], reply);
  });

  rest.add("POST /images/*name/push", "deploy:image", (request, reply) =>
    pushImage(context, request.params.name, request, reply),
  );

  rest.add("POST /images/*name/tag", "deploy:image", async (request, reply) => {
    const repo = text(request.query, "repo");
    if (repo === "") throw new CreelError("invalid_reference", { ref: repo });
    const tag = text(request.query, "tag");
    const target = tag === "" ? repo : `${repo}:${tag}`;
    const stack = text(request.query, "stack");
    if (stack !== "") validStackName(stack);
    await images.tag({ source: request.params.name, target });
    await (stack === "" ? context.stackTags?.forget(target) : context.stackTags?.add(target, stack));
    return reply.code(201).send();
  });

  rest.add("DELETE /images/*name", "deploy:image", async (request) => {
    const { query } = request;
    const ref = request.params.name;
    if (ref.trim() === "") throw invalid("image name cannot be blank");
    for (const platform of texts(query, "platforms")) await checkImagePlatform(context, ref, platform);
    return removed(
      await images.remove({ ref, force: flag(query, "force"), noPrune: flag(query, "noprune") }),
    );
  });
}

function removed(reply: { untagged: string[]; deleted: string[] }) {
  return [
    ...reply.untagged.map((Untagged) => ({ Untagged })),
    ...reply.deleted.map((Deleted) => ({ Deleted })),
  ];
}
