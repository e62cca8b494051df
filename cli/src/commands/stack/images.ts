import { setMaxListeners } from "node:events";
import {
  digestOf,
  fullName,
  isImageId,
  isOfficialName,
  splitReference,
  withDefaultTag,
  withoutDigest,
} from "@creel/shared/image-reference";
import { STACK_LABEL } from "@creel/shared/stack";
import { Option } from "commander";
import { IMAGE } from "../../compose/convert/specs.ts";
import type { CurrentService, StackObjects } from "../../compose/existing.ts";
import type { Context } from "../../context.ts";
import type { Promotion } from "../../environments/promotion.ts";
import { DaemonError, ignoreStatus } from "../../error.ts";
import type { Client } from "../../rest/client.ts";
import { registryAuthOf } from "../image/pull.ts";

/** How a tag is looked up. By `default`, a newer build on a node precedes the registry's image. */
export type PullPolicy = "default" | "always" | "missing" | "never";

const PULL_QUERY = { default: undefined, always: "registry", missing: "missing", never: "never" } as const;

const IMAGE_ID = /^(?:sha256:)?([0-9a-f]{12,64})$/;

/** `--pull` */
export function pullOption(): Option {
  const help = "when to pull images; overrides each service's pull_policy";
  return new Option("--pull <when>", help).choices(["always", "missing", "never", "policy"]);
}

/** When the tags of a stack's images are resolved, and with which credentials. */
export interface ImageOptions {
  resolveImage?: "always" | "changed" | "never";
  pull?: Exclude<PullPolicy, "default"> | "policy" | undefined;
  withRegistryAuth?: boolean;
  /** A dry run, which must not create or move tags. */
  isPlan?: boolean;
  /** Images promoted from another environment. They take precedence over lookups. */
  promotion?: Promotion | undefined;
}

/**
 * The result of resolving a tag. `taggedAt` is when a node tagged the image, in Unix seconds, or 0 if none did. `identical`
 * lists other digests of the same image. `unchecked` says why a node's copy was taken without checking its registry.
 * `isRefused`: the registry has answered, but does not offer the image to this user.
 */
export type ImageResolution =
  | {
      pinned: string;
      source: string | undefined;
      volumes: string[];
      taggedAt: number;
      identical: string[];
      isFromUp: boolean;
      unchecked: string | undefined;
      needsLogin: boolean;
    }
  | { error: string; isRefused: boolean; needsLogin: boolean };

/** Resolves image tags to digests, and caches the results for one command. */
export class ImageLookups {
  readonly #context: Context;
  readonly #options: ImageOptions;
  readonly #deployedServices: Map<string, CurrentService>;
  readonly #cache = new Map<string, Promise<ImageResolution>>();
  /** Messages that describe where each pinned image came from. */
  readonly #sources = new Map<string, string>();
  readonly #volumes = new Map<string, string[]>();
  readonly #builtAt = new Map<string, number | undefined>();
  /** The deployed stack, whose stored credentials the lookups use. */
  readonly #stack: string | undefined;
  /** By registry. */
  readonly #logins = new Map<string, string | undefined>();
  readonly #cancel = new AbortController();
  #warn: Context["warn"];

  constructor(context: Context, current: StackObjects["services"], o: ImageOptions) {
    this.#context = context;
    this.#deployedServices = new Map(current.map((service) => [service.Spec.Name, service]));
    this.#stack = current[0]?.Spec.Labels?.[STACK_LABEL];
    this.#options = o;
    this.#warn = context.warn;
    setMaxListeners(0, this.#cancel.signal);
  }

  /** Whether the service is deployed with this image reference. */
  isDeployed(service: string, image: string): boolean {
    return this.#deployedServices.get(service)?.Spec.Labels?.[IMAGE] === image;
  }

  /** Whether the service is deployed with this image reference, resolved to a digest. */
  isPinned(service: string, image: string): boolean {
    const current = this.#deployedServices.get(service)?.Spec.TaskTemplate.ContainerSpec.Image;
    return this.isDeployed(service, image) && current?.includes("@") === true;
  }

  /** The service's current pinned image, if it was resolved from this tag. */
  deployedImage(service: string, tag: string): string | undefined {
    const image = this.#deployedServices.get(service)?.Spec.TaskTemplate.ContainerSpec.Image ?? "";
    return digestOf(image) && withDefaultTag(withoutDigest(image)) === tag ? image : undefined;
  }

  /** Prints a warning, after the builds if any are running. */
  warn(line: string): void {
    this.#warn(line);
  }

  /**
   * Awaits a build, deferring warnings so that they do not interleave with its output. A failed build cancels pending lookups.
   */
  async during<T>(build: Promise<T>): Promise<T> {
    const deferred: string[] = [];
    this.#warn = (line) => deferred.push(line);
    try {
      const result = await build;
      this.#warn = this.#context.warn;
      return result;
    } catch (error) {
      this.#cancel.abort();
      throw error;
    } finally {
      for (const line of deferred) this.#context.warn(line);
    }
  }

  /** Pins a tag that a build has just assigned, bypassing the cache. */
  async pinBuilt(image: string): Promise<string> {
    const found = await this.#fetch(withDefaultTag(image), "never");
    return "pinned" in found ? found.pinned : withDefaultTag(image);
  }

  resolve(image: string, pullPolicy?: string): Promise<ImageResolution> {
    const policy = this.policyOf(pullPolicy);
    const resolved = this.#cache.get(`${policy} ${image}`) ?? this.#fetch(image, policy);
    this.#cache.set(`${policy} ${image}`, resolved);
    return resolved;
  }

  /** The policy of a service with this `pull_policy`, which `--pull` overrides. A refresh counts as due. */
  policyOf(pullPolicy = ""): PullPolicy {
    const { pull = "policy" } = this.#options;
    if (pull !== "policy") return pull;
    if (pullPolicy === "never") return "never";
    if (/^(always|refresh|daily|weekly|every_.*)$/.test(pullPolicy)) return "always";
    return /^(missing|if_not_present)$/.test(pullPolicy) ? "missing" : "default";
  }

  /** Looks a tag up on the nodes alone, whatever `--pull` says, bypassing the cache. */
  onNodes(image: string): Promise<ImageResolution> {
    return this.#fetch(image, "never");
  }

  /** The milliseconds since a node last pulled or tagged an image; undefined if none has it. */
  async ageOf(image: string): Promise<number | undefined> {
    const found = await this.onNodes(image);
    if ("error" in found || found.taggedAt === 0) return undefined;
    return Math.max(0, this.#context.client.clock.now() - 1000 * found.taggedAt);
  }

  /** Nodes fetch images from each other by name and digest, so an image referenced by ID is tagged with the service's name. */
  async pinId(service: string, image: string): Promise<string | undefined> {
    const id = IMAGE_ID.exec(image)?.[1];
    if (id === undefined) return undefined;
    const { client } = this.#context;
    const query = { repo: service.toLowerCase().replace(/[_-]{2,}/g, "_"), tag: id.slice(0, 12) };
    const local = await imageOnManager(client, image);
    if (local?.Id.startsWith(`sha256:${id}`) && !this.#options.isPlan)
      await client.call("POST /images/*name/tag", { params: { name: local.Id }, query });
    const found = await this.#fetch(`${query.repo}:${query.tag}`, "never");
    if ("pinned" in found) return found.pinned;
    if (!local && isImageId(image))
      this.#warn(`image ${image} is not on this manager, so only nodes that have it can run ${service}`);
    return local || isImageId(image) ? image : undefined;
  }

  /** The VOLUME paths of an image that was looked up; undefined for others. */
  volumesOf(pinned: string): string[] | undefined {
    return this.#volumes.get(pinned);
  }

  /** When an image that was looked up was last built, in Unix seconds, if that is known. */
  builtAt(pinned: string): number | undefined {
    return this.#builtAt.get(pinned);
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

  /** The user's encoded credentials for an image's registry, if the option or the environment asks to send them. */
  loginFor(image: string): string | undefined {
    if (this.#options.withRegistryAuth) return registryAuthOf(image);
    if (!this.#context.environment?.sendsLogin) return undefined;
    const registry = registryOf(image);
    try {
      if (!this.#logins.has(registry)) this.#logins.set(registry, registryAuthOf(image));
    } catch (error) {
      // The environment's images may all be public.
      this.#warn(`WARNING: continuing without your login for ${registry}: ${(error as Error).message}`);
      this.#logins.set(registry, undefined);
    }
    return this.#logins.get(registry);
  }

  /** Prints where an image came from, at most once. */
  printSource(pinned: string): void {
    const source = this.#sources.get(pinned);
    if (source) this.#context.warn(source);
    this.#sources.set(pinned, "");
  }

  async #fetch(name: string, pull: PullPolicy): Promise<ImageResolution> {
    const context = this.#context;
    const login = this.loginFor(name);
    const client = login ? context.client.with({ "x-registry-auth": login }) : context.client;
    try {
      const found = await client.call("GET /distribution/*name/json", {
        params: { name },
        query: { details: true, stack: this.#stack, pull: PULL_QUERY[pull] },
        signal: this.#cancel.signal,
      });
      const pinned = name.includes("@") ? name : `${name}@${found.Descriptor.digest}`;
      for (const warning of found.Warnings ?? []) this.#warn(warning);
      for (const each of [pinned, ...(found.Identical ?? []).map((digest) => `${name}@${digest}`)]) {
        this.#volumes.set(each, found.Volumes ?? []);
        this.#builtAt.set(each, found.BuiltAt);
      }
      this.#sources.set(pinned, found.Source ?? "");
      return {
        pinned,
        source: found.Source,
        volumes: found.Volumes ?? [],
        taggedAt: found.TaggedAt ?? 0,
        identical: found.Identical ?? [],
        isFromUp: found.FromUp ?? false,
        unchecked: found.Unchecked,
        needsLogin: found.NeedsLogin ?? false,
      };
    } catch (error) {
      if (!(error instanceof DaemonError)) throw error;
      if (error.status !== 401 && error.status !== 403)
        return { error: error.message, isRefused: error.status === 404, needsLogin: false };
      const setting = context.environment ? " (or registry_auth: true in creel.yaml)" : "";
      const flag = login ? "" : `, and deploy with --with-registry-auth${setting}`;
      return {
        error: `${error.message}. If the image is private, run creel login ${registryOf(name)}${flag}`,
        isRefused: true,
        needsLogin: !isOfficialName(name),
      };
    }
  }
}

const registryOf = (image: string): string => fullName(image).split("/")[0] ?? "";

/** The image with this name or id; undefined if the manager does not have it. */
export async function imageOnManager(client: Client, name: string): Promise<{ Id: string } | undefined> {
  return await client.call("GET /images/*name/json", { params: { name } }).catch(ignoreStatus(404));
}

/** Tags an image. The tag is removed once the stack's history no longer refers to it. */
export async function tagForStack(client: Client, id: string, name: string, stack: string): Promise<void> {
  const { repository: repo, tag } = splitReference(name);
  await client.call("POST /images/*name/tag", { params: { name: id }, query: { repo, tag, stack } });
}
