import { architectureOf, canRun } from "@creel/shared/architecture";
import type { Platform, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";

/** The platforms that the user has named, otherwise those of the image. Only the image has processor levels. */
export function platformsOf({ placement }: TaskSpec): Platform[] {
  const { platforms = [], imagePlatforms = [] } = placement ?? {};
  if (platforms.length === 0) return imagePlatforms;
  return platforms.flatMap((named) => {
    const same = imagePlatforms.filter(
      ({ architecture }) => architectureOf(architecture) === architectureOf(named.architecture),
    );
    return same.some(({ variant }) => variant) ? same.map(({ variant }) => ({ ...named, variant })) : [named];
  });
}

/** Such as `linux/amd64/v2 or linux/arm64`. */
export function platformsText(platforms: Platform[]): string {
  const names = platforms.map(
    ({ os, architecture, variant }) =>
      `${os}/${architectureOf(architecture) || "*"}${variant ? `/${variant}` : ""}`,
  );
  return [...new Set(names)].join(" or ");
}

/** Whether the node has one of the platforms. Empty lists and fields match any platform. */
export function fitsPlatform(platforms: Platform[], node: Platform | undefined): boolean {
  if (platforms.length === 0) return true;
  return platforms.some(
    (p) =>
      (p.os === "" || p.os.toLowerCase() === node?.os.toLowerCase()) &&
      (p.architecture === "" || (node !== undefined && canRun(node, p))),
  );
}
