import { messageOf } from "@creel/shared";
import { throwIfCanceled } from "./canceled.ts";
import type { ImageLoader, LoadedImage } from "./images.ts";
import type { SolveContext } from "./solve-context.ts";

/** The image configuration field that records which steps created its layers. */
export const INLINE_CACHE = "creel.cache.v1";

/** An entry of an inline cache. */
export interface CachedLayer {
  key: string;
  /** The index of the step's layer in the image. */
  layer: number;
  /** When the step ran. */
  createdNanos: string;
}

/** The cached steps in `--cache-from` images, by key; `source` is the image's id. */
export type ImportedSteps = ReadonlyMap<string, CachedLayer & { source: string }>;

/** Whether the image is to get an inline cache. */
export function wantsInlineCache({ inlineCache, buildArgs }: SolveContext["request"]): boolean {
  return inlineCache === true || /^(1|t|true)$/i.test(buildArgs.BUILDKIT_INLINE_CACHE ?? "");
}

/** Reads the inline caches of `--cache-from`. An image that is missing only gets a warning: a first build has none. */
export async function importCaches(context: SolveContext, images: ImageLoader): Promise<ImportedSteps> {
  const { request, progress, signal } = context;
  const read = (name: string) =>
    progress.step(`importing cache from ${name}`).during(async (report) => {
      const warn = (text: string) => report.output(2, Buffer.from(`WARNING: ${text}\n`));
      try {
        // classic builds use only the node's images
        const image = request.cacheFrom ? await images.find(name) : await images.loadCache(name, report);
        const steps = image ? stepsOf(image) : [];
        if (steps.length === 0 && !request.cacheFrom)
          warn(`${name} has no inline cache of Creel: build it with --cache-to type=inline`);
        return steps;
      } catch (error) {
        throwIfCanceled(signal);
        warn(`the cache is not used: ${messageOf(error)}`);
        return [];
      }
    });
  const found = await Promise.all(request.noCache === true ? [] : (request.cacheImages ?? []).map(read));
  // the first image has priority
  return new Map(found.reverse().flatMap((steps) => steps.map((step) => [step.key, step] as const)));
}

function stepsOf({ id, diffIds, document }: LoadedImage): (CachedLayer & { source: string })[] {
  const entries = document?.[INLINE_CACHE];
  return (Array.isArray(entries) ? entries : []).flatMap((entry) => {
    const { key, layer, createdNanos } = entry ?? {};
    const isValid =
      Number.isInteger(layer) && layer in diffIds && /^\d{1,18}$|^[1-8]\d{18}$/.test(createdNanos);
    return isValid ? [{ key: String(key), layer, createdNanos: String(createdNanos), source: id }] : [];
  });
}
