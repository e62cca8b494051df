import { CreelError, isCreelError, messageOf } from "@creel/shared";
import type { Image as EngineImage } from "@creel/shared/gen/engine/v1/engine.ts";
import { formatReference, parseReference, type Reference } from "@creel/shared/image-reference";
import { type Image, readImage } from "../plan/image.ts";
import { fitsPlatform, formatPlatform, type Platform } from "../values/platform.ts";
import { throwIfCanceled } from "./canceled.ts";
import { cacheKey, IMAGE_VERSION } from "./keys.ts";
import type { StepReport } from "./progress.ts";
import type { SolveContext } from "./solve-context.ts";

/** An image that is in the engine. */
export interface LoadedImage {
  id: string;
  image: Image;
  diffIds: string[];
  /** The manifest digest if it was pulled for this build; otherwise empty. */
  pulledDigest: string;
  /** Its configuration with all fields. */
  document?: Record<string, unknown>;
}

/** Finds images in the engine, and pulls those that are missing into the build cache. */
export class ImageLoader {
  readonly #context: SolveContext;
  /** The build's platform, which is the default for images. */
  readonly #platform: Platform;

  constructor(context: SolveContext, platform: Platform) {
    this.#context = context;
    this.#platform = platform;
  }

  /**
   * Loads an image. Uses the node's if it matches the platform and the build has no `pull`; otherwise pulls
   * it into the build cache only. `step` is the name of the progress step.
   */
  async load(name: string, step: string, platform = this.#platform): Promise<LoadedImage> {
    const reference = parseReference(name);
    if (!reference) throw new CreelError("invalid_reference", { ref: name });
    const ref = formatReference(reference);
    const { progress, request } = this.#context;
    await request.checkSource?.({ identifier: `docker-image://${ref}`, platform });
    const local =
      request.pull && !name.startsWith("sha256:")
        ? undefined
        : await progress.step(step).during(() => this.find(name, platform));
    if (local) return local;
    return await progress
      .step(`pull ${ref}`)
      .during((report) => this.#fromRegistry(reference, platform, report));
  }

  /** An image of `--cache-from`: the node's, or else the registry's. */
  async loadCache(name: string, report: StepReport): Promise<LoadedImage> {
    const reference = parseReference(name);
    if (!reference) throw new CreelError("invalid_reference", { ref: name });
    return (await this.find(name)) ?? this.#fromRegistry(reference, this.#platform, report);
  }

  async #fromRegistry(reference: Reference, platform: Platform, report: StepReport): Promise<LoadedImage> {
    const { request } = this.#context;
    const { domain } = reference;
    const ref = formatReference(reference);
    const host = domain === "docker.io" ? "registry-1.docker.io" : domain;
    const key = cacheKey({ kind: "image", ref, platform: formatPlatform(platform) }, IMAGE_VERSION);
    try {
      const pinned = await this.#pull({ ref, host, key }, platform, report);
      const image = await this.#pulled(key);
      if (!image) throw new CreelError("no_such_image", { ref });
      return { ...image, pulledDigest: reference.digest || (pinned.split("@")[1] ?? "") };
    } catch (error) {
      const earlier =
        !request.pull && isCreelError(error, "registry_unavailable") && (await this.#pulled(key));
      if (!earlier) throw error;
      report.output(2, Buffer.from(`WARNING: using the image of an earlier build: ${messageOf(error)}\n`));
      return earlier;
    }
  }

  /** The image that was last pulled into the build cache under a key. */
  async #pulled(key: string): Promise<LoadedImage | undefined> {
    const { build, engine, signal } = this.#context;
    const { image: id, diffIds, config } = await engine.builds.findStep({ build, key }, { signal });
    return id === "" ? undefined : toLoaded({ id, diffIds, configJson: config });
  }

  /** The node's image of this name for the platform; undefined if it has none. */
  async find(name: string, platform = this.#platform): Promise<LoadedImage | undefined> {
    const reference = parseReference(name);
    if (!reference) return undefined;
    // as with dockerd, a local image can also be referenced by its id
    const isId = /^(sha256:)?[0-9a-f]{12,64}$/.test(name);
    const image =
      (await this.#inspect(formatReference(reference))) ?? (isId ? await this.#inspect(name) : undefined);
    return image && fitsPlatform(image.image.platform, platform) ? image : undefined;
  }

  async #inspect(ref: string): Promise<LoadedImage | undefined> {
    const { engine, signal } = this.#context;
    try {
      return toLoaded(await engine.images.inspect({ ref }, { signal }));
    } catch (error) {
      throwIfCanceled(signal);
      if (isCreelError(error, "no_such_image")) return undefined;
      throw error;
    }
  }

  /** Returns the name with its digest. */
  async #pull(
    { ref, host, key }: Record<"ref" | "host" | "key", string>,
    platform: Platform,
    report: StepReport,
  ): Promise<string> {
    const { engine, request, registry, signal } = this.#context;
    const auth = await request.credentials(host);
    const pull = {
      ref,
      platform: formatPlatform(platform),
      allTags: false,
      auth,
      registry: registry(),
      peerSocket: "",
      onlyPeers: false,
      cacheKey: key,
    };
    let pinned = "";
    for await (const { kind } of engine.images.pull(pull, { signal })) {
      if (kind?.$case === "done") pinned = kind.value.refs[0] ?? "";
      if (kind?.$case !== "line" || kind.value.id === "") continue;
      const { id: layer, status, current, total } = kind.value;
      if (status === "Downloading") report.transfer(layer, current, total);
      else if (status === "Extracting") report.transfer(`extracting ${layer}`, current, total);
      else if (status === "Download complete") report.endTransfer(layer);
      else if (status === "Pull complete") report.endTransfer(`extracting ${layer}`);
    }
    throwIfCanceled(signal);
    return pinned;
  }
}

function toLoaded({
  id,
  diffIds,
  configJson,
}: Pick<EngineImage, "id" | "diffIds" | "configJson">): LoadedImage {
  const document = JSON.parse(Buffer.from(configJson).toString());
  return { id, diffIds, pulledDigest: "", image: readImage(document), document };
}
