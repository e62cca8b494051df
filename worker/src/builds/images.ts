import { createHash } from "node:crypto";
import { unless } from "@creel/shared";
import type { CreateImageRequest } from "@creel/shared/gen/engine/v1/build.ts";
import type { EngineClient } from "../engine/client.ts";
import type { ImageRequest } from "../images/fetcher.ts";

/** Requests an image from other nodes, which find it by its manifest's digest under any name. */
export function requestByDigest(digest: string, platform: string): ImageRequest {
  return { ref: `creel-build@${digest}`, platform, auth: undefined, onlyNodes: true };
}

/** The platform in an image's configuration, as `os/arch[/variant]`. */
export function platformOf(config: Buffer): string {
  const { os, architecture, variant } = JSON.parse(config.toString());
  return architecture ? [os || "linux", architecture, variant].filter(Boolean).join("/") : "";
}

/** The id of the image that the request would create, if the engine has it already. */
export async function existingImage(
  { images }: EngineClient,
  { config }: CreateImageRequest,
): Promise<string | undefined> {
  const ref = `sha256:${createHash("sha256").update(config).digest("hex")}`;
  return (await images.inspect({ ref }).catch(unless("no_such_image")))?.id;
}
