import type { BuildRequest, RunOptions } from "@creel/builder";
import { CreelError } from "@creel/shared";
import { unsupportedCapability } from "../errors.ts";
import { OTHER_BUILDER } from "../other-builder.ts";
import { type Inputs, mainContext, namedContexts } from "./contexts.ts";
import {
  hostsOption,
  integerOption,
  invalidValue,
  listOption,
  type Options,
  ulimitsOption,
  withPrefix,
} from "./values.ts";

/** The supported frontend capabilities, which clients request with `frontend.caps`. */
const CAPABILITIES = new Set(
  ["inputs", "subrequests", "contexts"].map((name) => `moby.buildkit.frontend.${name}`),
);

/** Converts the options of BuildKit's Dockerfile frontend, as `docker build` sends them. */
export function toBuildRequest(
  options: Options,
  inputs: Inputs,
  {
    allowInsecure = false,
    ...client
  }: Pick<BuildRequest, "session" | "credentials"> & Pick<RunOptions, "allowInsecure">,
): BuildRequest {
  checkCapabilities(options);
  checkAttestations(options);
  return {
    ...client,
    ...mainContext(options, inputs),
    subdirectory: options.get("contextsubdir") ?? "",
    filename: options.get("filename") ?? "",
    namedContexts: namedContexts(options, inputs),
    target: options.get("target") ?? "",
    buildArgs: withPrefix(options, "build-arg:"),
    labels: withPrefix(options, "label:"),
    platform: platformOf(options),
    noCache: noCacheOf(options),
    pull: options.get("image-resolve-mode") === "pull",
    cacheFrom: undefined,
    run: { ...runOptions(options), allowInsecure },
  };
}

function runOptions(options: Options): RunOptions {
  const number = (name: string) => integerOption(options, name) ?? 0;
  return {
    network: networkOf(options),
    extraHosts: hostsOption(options),
    hostname: options.get("build-arg:BUILDKIT_SANDBOX_HOSTNAME") || (options.get("hostname") ?? ""),
    shmSize: number("shm-size"),
    cgroupParent: options.get("cgroup-parent") ?? "",
    resources: {
      memory: number("memory"),
      memorySwap: number("memswap"),
      cpuShares: number("cpushares"),
      cpuPeriod: number("cpuperiod"),
      cpuQuota: number("cpuquota"),
      cpusetCpus: options.get("cpusetcpus") ?? "",
      cpusetMems: options.get("cpusetmems") ?? "",
      ulimits: ulimitsOption(options),
    },
  };
}

function networkOf(options: Options): string {
  const mode = options.get("force-network-mode") ?? "";
  if (mode === "" || mode === "sandbox" || mode === "default") return "default";
  if (mode === "host" || mode === "none") return mode;
  throw invalidValue("force-network-mode", mode, "host, none or sandbox");
}

function platformOf(options: Options): string {
  const platforms = listOption(options, "platform");
  if (platforms.length <= 1) return platforms[0] ?? "";
  throw new CreelError("unsupported", {
    message: `multi-platform images are not supported (${platforms.join(" and ")}): build one platform at a time, or ${OTHER_BUILDER}`,
  });
}

function noCacheOf(options: Options): boolean | string[] {
  const stages = options.get("no-cache");
  if (stages === undefined) return false;
  return stages === "" || stages.split(",");
}

function checkCapabilities(options: Options): void {
  for (const wanted of listOption(options, "frontend.caps")) {
    const [name = "", ...flags] = wanted.split("+");
    if (!CAPABILITIES.has(name) && !flags.includes("forward")) throw unsupportedCapability(name);
  }
}

/** Clients ask for provenance and SBOM only if the server offers it; `disabled=true` is always fine. */
function checkAttestations(options: Options): void {
  for (const [kind, value] of Object.entries(withPrefix(options, "attest:"))) {
    if (value.split(",").includes("disabled=true")) continue;
    throw new CreelError("unsupported", {
      message: `images are stored without attestations: build without --attest, --sbom and --provenance (${kind}), or ${OTHER_BUILDER}`,
    });
  }
}
