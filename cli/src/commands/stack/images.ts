import { withDefaultTag } from "@creel/shared/image-reference";
import type { StackObjects } from "../../compose/changes.ts";
import { IMAGE } from "../../compose/convert/specs.ts";
import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import { clientWithAuth } from "../image/pull.ts";

/** When the tags of a stack's images are resolved, and with which credentials. */
export interface ImageOptions {
  resolveImage?: "always" | "changed" | "never";
  withRegistryAuth?: boolean;
}

/** What a tag means now. */
export type Resolved = { pinned: string; source: string | undefined; volumes: string[] } | { error: string };

/** Looks up what tags mean, each once. */
export class ImageLookups {
  readonly #context: Context;
  readonly #o: ImageOptions;
  readonly #current: StackObjects["services"];
  readonly #known = new Map<string, Promise<Resolved>>();
  /** By image with its digest, the line that says where it is from. */
  readonly #sources = new Map<string, string>();

  constructor(context: Context, current: StackObjects["services"], o: ImageOptions) {
    this.#context = context;
    this.#current = current;
    this.#o = o;
  }

  /** Whether the service was deployed with this name of an image. */
  isDeployed(service: string, image: string): boolean {
    return this.#current.some(({ Spec }) => Spec.Name === service && Spec.Labels?.[IMAGE] === image);
  }

  /** Whether that name has also led to an image. */
  isPinned(service: string, image: string): boolean {
    const current = this.#current.find(({ Spec }) => Spec.Name === service)?.Spec.TaskTemplate.ContainerSpec
      .Image;
    return this.isDeployed(service, image) && current!.includes("@");
  }

  /** The image of a service with its digest; without it if it is not to be resolved, or cannot be. */
  async pin(service: string, image: string): Promise<string> {
    const { resolveImage = "always" } = this.#o;
    const tag = withDefaultTag(image);
    if (resolveImage === "never" || (resolveImage === "changed" && this.isDeployed(service, image)))
      return tag;
    const found = await this.resolve(tag);
    if ("pinned" in found) return found.pinned;
    if (!tag.includes("@") && !this.#sources.has(tag))
      this.#context.warn(
        `image ${tag} could not be resolved, so a service that has it keeps its version, and for others each node decides: ${found.error}`,
      );
    this.#sources.set(tag, "");
    return tag;
  }

  resolve(image: string): Promise<Resolved> {
    if (!this.#known.has(image)) this.#known.set(image, this.#ask(image));
    return this.#known.get(image)!;
  }

  /** Says where an image is from, once. */
  tellSource(pinned: string): void {
    const source = this.#sources.get(pinned);
    if (source) this.#context.warn(source);
    this.#sources.set(pinned, "");
  }

  async #ask(name: string): Promise<Resolved> {
    const context = this.#context;
    const client = this.#o.withRegistryAuth ? clientWithAuth(context, name) : context.client;
    try {
      const found = await client.call("GET /distribution/*name/json", {
        params: { name },
        query: { details: true },
      });
      const pinned = name.includes("@") ? name : `${name}@${found.Descriptor.digest}`;
      for (const warning of found.Warnings ?? []) context.warn(warning);
      this.#sources.set(pinned, found.Source ?? "");
      return { pinned, source: found.Source, volumes: found.Volumes ?? [] };
    } catch (error) {
      if (!(error instanceof DaemonError)) throw error;
      return { error: error.message };
    }
  }
}
