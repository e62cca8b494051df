import type { Platform, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";

const SAME: Record<string, string> = { x86_64: "amd64", aarch64: "arm64", "x86-64": "amd64", armv7l: "arm" };

/** Normalizes the name of an architecture. */
export function architectureOf(name: string): string {
  const low = name.toLowerCase();
  return SAME[low] ?? low;
}

/** The platforms that the user has named, otherwise those of the image. */
export function platformsOf({ placement }: TaskSpec): Platform[] {
  return (placement?.platforms.length ? placement.platforms : placement?.imagePlatforms) ?? [];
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
