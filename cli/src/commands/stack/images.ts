import { setMaxListeners } from "node:events";
import { invalid } from "@creel/shared/errors";
import {
  digestOf,
  isImageId,
  splitReference,
  withDefaultTag,
  withoutDigest,
} from "@creel/shared/image-reference";
import { Option } from "commander";
import { IMAGE } from "../../compose/convert/specs.ts";
import type { StackObjects } from "../../compose/existing.ts";
import type { Context } from "../../context.ts";
import type { Promotion } from "../../environments/promotion.ts";
import { DaemonError } from "../../error.ts";
import type { Client } from "../../rest/client.ts";
import { clientWithAuth } from "../image/pull.ts";

type PullPolicy = "always" | "missing" | "never";

const IMAGE_ID = /^(?:sha256:)?([0-9a-f]{12,64})$/;

/** `--pull` */
export function pullOption(): Option {
  const help = "when to pull images; overrides each service's pull_policy";
  return new Option("--pull <when>", help).choices(["always", "missing", "never", "policy"]);
}

/** When the tags of a stack's images are resolved, and with which credentials. */
export interface ImageOptions {
  resolveImage?: "always" | "changed" | "never";
  pull?: PullPolicy | "policy" | undefined;
  withRegistryAuth?: boolean;
  /** No image gets a tag, so that none changes its meaning. */
  isPlan?: boolean;
  /** The images of another environment, which come first. */
  promotion?: Promotion | undefined;
}

/** What a tag means now. `taggedAt`: when it got the tag on a node, in seconds; 0 if it has none there. `identical`: other digests of the image. */
export type Resolved =
  | { pinned: string; source: string | undefined; volumes: string[]; taggedAt: number; identical: string[] }
  | { error: string };

/** Looks up what tags mean, each once. */
export class ImageLookups {
  readonly #context: Context;
  readonly #o: ImageOptions;
  readonly #current: StackObjects["services"];
  readonly #known = new Map<string, Promise<Resolved>>();
  /** By image with its digest, the line that says where it is from. */
  readonly #sources = new Map<string, string>();
  readonly #volumes = new Map<string, string[]>();
  readonly #cancel = new AbortController();
  #warn: Context["warn"];

  constructor(context: Context, current: StackObjects["services"], o: ImageOptions) {
    this.#context = context;
    this.#current = current;
    this.#o = o;
    this.#warn = context.warn;
    setMaxListeners(0, this.#cancel.signal);
  }

  /** Whether the service was deployed with this name of an image. */
  isDeployed(service: string, image: string): boolean {
    return this.#current.some(({ Spec }) => Spec.Name === service && Spec.Labels?.[IMAGE] === image);
  }

  /** Whether that name has also led to an image. */
  isPinned(service: string, image: string): boolean {
    const current = this.#current.find(({ Spec }) => Spec.Name === service)?.Spec.TaskTemplate.ContainerSpec
      .Image;
    return this.isDeployed(service, image) && current?.includes("@") === true;
  }

  /** The image that the service runs, with its digest, if that is from this tag. */
  deployedImage(service: string, tag: string): string | undefined {
    const image =
      this.#current.find(({ Spec }) => Spec.Name === service)?.Spec.TaskTemplate.ContainerSpec.Image ?? "";
    return digestOf(image) && withDefaultTag(withoutDigest(image)) === tag ? image : undefined;
  }

  /** The image of a service with its digest; without it if it is not to be resolved, or cannot be. */
  async pin(service: string, image: string, pullPolicy?: string): Promise<string> {
    const { resolveImage = "always" } = this.#o;
    const promoted = this.#o.promotion?.pinned(service, withDefaultTag(image));
    if (promoted) {
      // for its volumes and platforms
      await this.resolve(promoted, "missing");
      return promoted;
    }
    const byId = await this.#pinId(service, image);
    if (byId) return byId;
    const tag = withDefaultTag(image);
    if (resolveImage === "never" || (resolveImage === "changed" && this.isDeployed(service, image)))
      return tag;
    const policy = this.#policyOf(pullPolicy);
    const kept = policy === "always" ? undefined : await this.#keptImage(service, tag);
    if (kept) return kept;
    const found = await this.resolve(tag, pullPolicy);
    if ("error" in found && policy === "never")
      throw invalid(`${service}: ${found.error}: load or pull it on a node, or use --pull missing`);
    if ("pinned" in found) return unlessIdentical(found, this.deployedImage(service, tag));
    if (!tag.includes("@") && !this.#sources.has(tag))
      this.#warn(
        `image ${tag} could not be resolved, so existing services keep their version and each node resolves it for new ones: ${found.error}`,
      );
    this.#sources.set(tag, "");
    return tag;
  }

  /** Awaits a build. Warnings wait for the end of its output, and its failure cancels the open lookups. */
  async during<T>(build: Promise<T>): Promise<T> {
    const held: string[] = [];
    this.#warn = (line) => held.push(line);
    try {
      const result = await build;
      this.#warn = this.#context.warn;
      return result;
    } catch (error) {
      this.#cancel.abort();
      throw error;
    } finally {
      for (const line of held) this.#context.warn(line);
    }
  }

  /** An image that has just got this tag from a build, with its digest. */
  async pinBuilt(image: string): Promise<string> {
    const found = await this.#ask(withDefaultTag(image), "never");
    return "pinned" in found ? found.pinned : withDefaultTag(image);
  }

  resolve(image: string, pullPolicy?: string): Promise<Resolved> {
    const policy = this.#policyOf(pullPolicy);
    const resolved = this.#known.get(`${policy} ${image}`) ?? this.#ask(image, policy);
    this.#known.set(`${policy} ${image}`, resolved);
    return resolved;
  }

  #policyOf(pullPolicy = ""): PullPolicy {
    const { pull = "policy" } = this.#o;
    if (pull !== "policy") return pull;
    return pullPolicy === "never"
      ? "never"
      : /^(missing|if_not_present)$/.test(pullPolicy)
        ? "missing"
        : "always";
  }

  /** The image that the service runs under this tag, unless somebody has given the tag to another one since its last update. */
  async #keptImage(service: string, tag: string): Promise<string | undefined> {
    const current = this.#current.find(({ Spec }) => Spec.Name === service);
    const image = this.deployedImage(service, tag);
    if (!image) return undefined;
    const found = await this.#ask(tag, "never");
    const updatedAt = Math.floor(Date.parse(current?.UpdatedAt ?? "") / 1000);
    return "pinned" in found && found.taggedAt >= updatedAt ? unlessIdentical(found, image) : image;
  }

  /** Nodes fetch images from each other by name and digest, so an image that is named by its id gets a tag of the service. */
  async #pinId(service: string, image: string): Promise<string | undefined> {
    const id = IMAGE_ID.exec(image)?.[1];
    if (id === undefined) return undefined;
    const { client } = this.#context;
    const query = { repo: service.toLowerCase().replace(/[_-]{2,}/g, "_"), tag: id.slice(0, 12) };
    const local = await imageOnManager(client, image);
    if (local?.Id.startsWith(`sha256:${id}`) && !this.#o.isPlan)
      await client.call("POST /images/*name/tag", { params: { name: local.Id }, query });
    const found = await this.#ask(`${query.repo}:${query.tag}`, "never");
    if ("pinned" in found) return found.pinned;
    if (!local && isImageId(image))
      this.#warn(`image ${image} is not on this manager, so only nodes that have it can run ${service}`);
    return local || isImageId(image) ? image : undefined;
  }

  /** The VOLUME paths of an image that was looked up; undefined for others. */
  volumesOf(pinned: string): string[] | undefined {
    return this.#volumes.get(pinned);
  }

  /** The VOLUME paths of an image that was built. */
  async volumesOfBuilt(id: string): Promise<string[]> {
    return this.#volumes.get(id) ?? (await this.#inspectVolumes(id));
  }

  /** Looks up the previous build of a tag. If the next one is cached, `volumesOfBuilt` then needs no round trip. */
  prefetchBuilt(tag: string): void {
    // There may be no previous build.
    if (this.#context.client.host.socketPath === undefined) this.#inspectVolumes(tag).catch(() => {});
  }

  async #inspectVolumes(name: string): Promise<string[]> {
    const { Id, Config } = await this.#context.client.call("GET /images/*name/json", { params: { name } });
    const volumes = Object.keys(Config.Volumes ?? {});
    this.#volumes.set(Id, volumes);
    return volumes;
  }

  /** Says where an image is from, once. */
  tellSource(pinned: string): void {
    const source = this.#sources.get(pinned);
    if (source) this.#context.warn(source);
    this.#sources.set(pinned, "");
  }

  async #ask(name: string, pull: PullPolicy): Promise<Resolved> {
    const context = this.#context;
    const client = this.#o.withRegistryAuth ? clientWithAuth(context, name) : context.client;
    try {
      const found = await client.call("GET /distribution/*name/json", {
        params: { name },
        query: { details: true, ...(pull !== "always" && { pull }) },
        signal: this.#cancel.signal,
      });
      const pinned = name.includes("@") ? name : `${name}@${found.Descriptor.digest}`;
      for (const warning of found.Warnings ?? []) this.#warn(warning);
      this.#volumes.set(pinned, found.Volumes ?? []);
      for (const digest of found.Identical ?? []) this.#volumes.set(`${name}@${digest}`, found.Volumes ?? []);
      this.#sources.set(pinned, found.Source ?? "");
      return {
        pinned,
        source: found.Source,
        volumes: found.Volumes ?? [],
        taggedAt: found.TaggedAt ?? 0,
        identical: found.Identical ?? [],
      };
    } catch (error) {
      if (!(error instanceof DaemonError)) throw error;
      return { error: error.message };
    }
  }
}

/** The image that was found, or the deployed one if only its digest differs. */
function unlessIdentical(
  found: { pinned: string; identical: string[] },
  deployed: string | undefined,
): string {
  return deployed && found.identical.includes(digestOf(deployed) ?? "") ? deployed : found.pinned;
}

/** The image with this name or id; undefined if the manager does not have it. */
export async function imageOnManager(client: Client, name: string): Promise<{ Id: string } | undefined> {
  try {
    return await client.call("GET /images/*name/json", { params: { name } });
  } catch (error) {
    if (error instanceof DaemonError && error.status === 404) return undefined;
    throw error;
  }
}

/** Gives an image a tag that is removed once it has left the stack's history. */
export async function tagForStack(client: Client, id: string, name: string, stack: string): Promise<void> {
  const { repository: repo, tag } = splitReference(name);
  await client.call("POST /images/*name/tag", { params: { name: id }, query: { repo, tag, stack } });
}
