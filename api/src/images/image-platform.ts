import { CreelError } from "@creel/shared";
import { amd64LevelOf } from "@creel/shared/architecture";
import type { ApiContext } from "../context.ts";
import { goArchitecture } from "../map/architecture.ts";
import { parsePlatform } from "../map/platform.ts";

/**
 * Throws if the image is not for the platform that the client asks for. This node has one platform of each image. With
 * `orLower`, a lower x86-64 level matches too, as it does for a pull.
 */
export async function checkImagePlatform(
  context: ApiContext,
  ref: string,
  platform: string,
  { orLower = false } = {},
): Promise<void> {
  const wanted = parsePlatform(platform);
  if (wanted === "") return;
  const { os, architecture, variant } = await context.engine.images.inspect({ ref });
  const [wantedOs, wantedArch, wantedVariant] = wanted.split("/");
  const levelOf = (name: string | undefined): number =>
    amd64LevelOf({ architecture, variant: name }) ?? Number.NaN;
  const isLower = orLower && levelOf(variant) < levelOf(wantedVariant);
  const matches =
    wantedOs === os &&
    (wantedArch ?? architecture) === architecture &&
    (wantedVariant === undefined || variant === "" || wantedVariant === variant || isLower);
  if (matches) return;
  const actual = [os, architecture, variant].filter((part) => part !== "").join("/");
  throw CreelError.withText(
    "no_such_image",
    `image with reference ${ref} was found but does not match the specified platform: wanted ${wanted}, actual: ${actual}`,
  );
}

/**
 * Throws if a client requests a platform other than this node's, which is the only one that is loaded from
 * archives.
 */
export async function checkNodePlatform(context: ApiContext, platform: string): Promise<void> {
  const wanted = parsePlatform(platform);
  if (wanted === "") return;
  const { osType, architecture } = await context.engine.engine.info({});
  const own = `${osType}/${goArchitecture(architecture)}`;
  if (wanted === own || wanted.startsWith(`${own}/`)) return;
  throw new CreelError("unsupported", {
    message: `images for ${wanted} cannot be loaded: this node loads only those for ${own}`,
  });
}
