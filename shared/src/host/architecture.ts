const ALIASES: Record<string, string> = {
  x86_64: "amd64",
  aarch64: "arm64",
  "x86-64": "amd64",
  armv7l: "arm",
};

/** Normalizes the name of an architecture. */
export function architectureOf(name: string): string {
  const low = name.toLowerCase();
  return ALIASES[low] ?? low;
}

interface Processor {
  architecture: string;
  variant?: string | undefined;
}

/** The x86-64 microarchitecture level that a platform names, such as 2 for `amd64/v2`; undefined if it names none. */
export function amd64LevelOf(platform: Processor): number | undefined {
  const level = /^v?(\d)$/.exec(platform.variant ?? "")?.[1];
  return level && architectureOf(platform.architecture) === "amd64" ? Number(level) : undefined;
}

/** Whether a node's processor can run an image. One that reports no level may have any. */
export function canRun(node: Processor, image: Processor): boolean {
  if (architectureOf(node.architecture) !== architectureOf(image.architecture)) return false;
  return (amd64LevelOf(image) ?? 1) <= (amd64LevelOf(node) ?? Number.POSITIVE_INFINITY);
}
