import { createHash } from "node:crypto";

/** Increment this when steps with the same description start to produce different results. */
const VERSION = 2;
/** Pulled images have their own version: a build needs them while their registry is unreachable. */
export const IMAGE_VERSION = 1;

/** The cache key for `description`, which must be plain JSON. */
export function cacheKey(description: unknown, version: number = VERSION): string {
  return createHash("sha256")
    .update(JSON.stringify([version, description]))
    .digest("hex");
}
