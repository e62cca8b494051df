import { formatPlatform, type Platform } from "../values/platform.ts";

/**
 * The predefined arguments of every build: `BUILDPLATFORM`, `TARGETARCH`, ... `--build-arg` overrides them.
 */
export function automaticArguments(
  node: Platform,
  target: Platform,
  targetStage: string,
  buildArgs: Record<string, string>,
): Map<string, string> {
  const of = (prefix: string, platform: Platform): [string, string][] => [
    [`${prefix}PLATFORM`, formatPlatform(platform)],
    [`${prefix}OS`, platform.os],
    [`${prefix}OSVERSION`, ""],
    [`${prefix}ARCH`, platform.architecture],
    [`${prefix}VARIANT`, platform.variant],
  ];
  const values: [string, string][] = [
    ...of("BUILD", node),
    ...of("TARGET", target),
    ["TARGETSTAGE", targetStage || "default"],
  ];
  return new Map(values.map(([name, value]) => [name, buildArgs[name] ?? value]));
}

/** The variables that `RUN` gets without an `ARG`. */
export const PROXIES = ["HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "NO_PROXY", "ALL_PROXY"];

/**
 * The proxy variables among the build arguments, in upper and lower case. `RUN` gets them without an `ARG`; neither the
 * image nor the cache depends on them.
 */
export function proxyEnvironment(buildArgs: Record<string, string>): string[] {
  const values = new Map<string, string>();
  for (const name of Object.keys(buildArgs).sort()) {
    const upper = name.toUpperCase();
    if (PROXIES.includes(upper) && buildArgs[name]) values.set(upper, buildArgs[name]);
  }
  return [...values].flatMap(([name, value]) => [`${name}=${value}`, `${name.toLowerCase()}=${value}`]);
}

/** SOURCE_DATE_EPOCH in seconds; undefined if it is not set. Throws an `Error` if it is not a number. */
export function sourceDateEpoch(args: (name: string) => string | undefined): number | undefined {
  const value = args("SOURCE_DATE_EPOCH");
  if (value === undefined || value === "") return undefined;
  if (!/^\d{1,11}$/.test(value))
    throw new Error(`invalid SOURCE_DATE_EPOCH: ${value}: it must be a number of seconds since 1970`);
  return Number(value);
}
