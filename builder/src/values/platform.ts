import { invalid } from "@creel/shared/errors";

/** The platform on which a build runs, or which it targets. */
export interface Platform {
  os: string;
  architecture: string;
  /** Empty if the architecture has no variants, or for its default variant. */
  variant: string;
}

const ARCHITECTURES: Record<string, [architecture: string, variant?: string]> = {
  i386: ["386"],
  x86_64: ["amd64"],
  "x86-64": ["amd64"],
  aarch64: ["arm64"],
  armhf: ["arm", "v7"],
  armel: ["arm", "v6"],
};
const KNOWN_ARCHITECTURES = new Set(
  "386 amd64 arm arm64 loong64 mips mips64 mips64le mipsle ppc64 ppc64le riscv64 s390x wasm".split(" "),
);
const KNOWN_SYSTEMS = new Set("darwin freebsd linux wasip1 windows".split(" "));

/**
 * Parses `os/arch[/variant]`. If only the OS or the architecture is given, the other defaults to the node's.
 */
export function parsePlatform(text: string, node: Platform): Platform {
  const invalidPlatform = (reason: string) =>
    invalid(`invalid platform "${text}": ${reason}; use os/architecture, such as linux/arm64`);
  // strips the OS version, which only Windows has
  const parts = text
    .toLowerCase()
    .replace(/^([^/(]+)\([^)]*\)/, "$1")
    .split("/");
  if (parts.length > 3 || !parts.every((part) => /^[a-z0-9_.-]+$/.test(part)))
    throw invalidPlatform("it is not of this form");
  if (parts[1] !== undefined) return normalize(parts[0], parts[1], parts[2] ?? "");
  const [only = ""] = parts;
  if (KNOWN_SYSTEMS.has(only)) return { ...node, os: only };
  if (KNOWN_ARCHITECTURES.has(only) || ARCHITECTURES[only]) return normalize(node.os, only, "");
  throw invalidPlatform("unknown operating system or architecture");
}

/** Maps architecture aliases to Go's names, and omits the default variant. */
export function normalize(os: string, architecture: string, variant: string): Platform {
  const [name, implied = ""] = ARCHITECTURES[architecture] ?? [architecture];
  let version = (variant || implied).replace(/^(\d)/, "v$1");
  if ((name === "arm64" && version === "v8") || (name === "amd64" && version === "v1")) version = "";
  if (name === "arm" && version === "") version = "v7";
  return { os: os === "macos" ? "darwin" : os, architecture: name, variant: version };
}

/** `os/arch[/variant]`. */
export function formatPlatform({ os, architecture, variant }: Platform): string {
  return [os, architecture, variant].filter((part) => part !== "").join("/");
}

/**
 * Whether an image for `actual` matches the platform `wanted`. An image without a variant matches any
 * variant.
 */
export function fitsPlatform(actual: Platform, wanted: Platform): boolean {
  const have = normalize(actual.os, actual.architecture, actual.variant);
  return (
    have.os === wanted.os &&
    have.architecture === wanted.architecture &&
    (have.variant === wanted.variant || actual.variant === "" || wanted.variant === "")
  );
}
