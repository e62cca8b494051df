import type { StackObjects } from "../../compose/changes.ts";
import { IMAGE, type StackServiceSpec, type StackSpecs } from "../../compose/convert/specs.ts";
import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import { clientWithAuth } from "../image/pull.ts";

/** When the tags of a stack's images are resolved, and with which credentials. */
export interface ImageOptions {
  resolveImage?: "always" | "changed" | "never";
  withRegistryAuth?: boolean;
}

interface Resolved {
  Descriptor: { digest: string };
  Source?: string;
  Warnings?: string[];
}

/**
 * Adds to the images of the stack's services the digests that their tags mean now. Returns, by image with its digest, the line
 * that says where it is from.
 */
export async function resolveImages(
  context: Context,
  { services }: StackSpecs,
  current: StackObjects,
  { resolveImage = "always", withRegistryAuth }: ImageOptions,
): Promise<Map<string, string>> {
  const isKnown = ({ Name, Labels }: StackServiceSpec) =>
    current.services.some(({ Spec }) => Spec.Name === Name && Spec.Labels?.[IMAGE] === Labels[IMAGE]);
  const due = services.filter(
    (each) => resolveImage === "always" || (resolveImage === "changed" && !isKnown(each)),
  );
  const containers = due.map(({ TaskTemplate }) => TaskTemplate.ContainerSpec);
  const sources = new Map<string, string>();
  const resolve = async (image: string) => {
    const client = withRegistryAuth ? clientWithAuth(context, image) : context.client;
    const path = `/distribution/${image.split("/").map(encodeURIComponent).join("/")}/json`;
    try {
      const { Descriptor, Source, Warnings = [] } = await client.get<Resolved>(path, { details: true });
      const pinned = image.includes("@") ? image : `${image}@${Descriptor.digest}`;
      for (const container of containers) if (container.Image === image) container.Image = pinned;
      if (Source !== undefined) sources.set(pinned, Source);
      for (const warning of Warnings) context.warn(warning);
    } catch (error) {
      if (!(error instanceof DaemonError)) throw error;
      if (image.includes("@")) return;
      context.warn(
        `image ${image} could not be resolved, so a service that has it keeps its version, and for others each node decides: ${error.message}`,
      );
    }
  };
  await Promise.all([...new Set(containers.map(({ Image }) => Image))].map(resolve));
  return sources;
}
