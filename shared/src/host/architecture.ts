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
