import { architectureOf } from "@creel/shared/architecture";
import type { Platform, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";

/** The platforms that the user has named, otherwise those of the image. */
export function platformsOf({ placement }: TaskSpec): Platform[] {
  return (placement?.platforms.length ? placement.platforms : placement?.imagePlatforms) ?? [];
}

/** Such as `linux/amd64 or linux/arm64`. */
export function platformsText(platforms: Platform[]): string {
  const names = platforms.map(({ os, architecture }) => `${os}/${architectureOf(architecture) || "*"}`);
  return [...new Set(names)].join(" or ");
}

/** Whether the node has one of the platforms. Empty lists and fields match any platform. */
export function fitsPlatform(platforms: Platform[], node: Platform | undefined): boolean {
  if (platforms.length === 0) return true;
  return platforms.some(
    (p) =>
      (p.os === "" || p.os.toLowerCase() === node?.os.toLowerCase()) &&
      (p.architecture === "" || architectureOf(p.architecture) === architectureOf(node?.architecture ?? "")),
  );
}
