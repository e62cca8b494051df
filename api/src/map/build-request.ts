import type { BuildRequest } from "@creel/builder";
import { invalid } from "@creel/shared";
import { SchemaViolation, type Static } from "@creel/shared/api/schema";
import { newImageName } from "@creel/shared/image-reference";
import { checkPath, firstText, flag, integer, type Query, texts } from "../http/query.ts";
import { BuildParameters } from "../schema/build.ts";
import { toResources } from "./resources.ts";

/** Where the result of a build goes. */
export type BuildTarget = "image" | "cache" | "local" | "tar";

/** The query of `POST /build`. */
export interface BuildOptions {
  /** `2`: the client shows BuildKit's progress. */
  version: "1" | "2";
  /** The client's id of this build, by which it can cancel it. */
  id: string;
  /** Where the context is if it is not the request's body: a URL, `client-session` or `upload-request`. */
  remote: string;
  /** Creel's addition to `client-session`: the body is an archive with the Dockerfile and its ignore file. */
  isDockerfileInBody: boolean;
  /** Only the image's id is sent if the build succeeds. */
  quiet: boolean;
  /** The new image's names, with tags. */
  names: string[];
  target: BuildTarget;
  /** Additional named contexts: `docker-image://NAME`, or a URL. */
  contexts: Record<string, string>;
  entitlements: string[];
  request: Omit<BuildRequest, "context" | "dockerfile" | "namedContexts" | "credentials">;
}

/** Parses the query of `POST /build`. */
export function toBuildOptions(query: Query): BuildOptions {
  const value = (name: string) => firstText(query, name);
  rejectUnsupported(query);
  const version = value("version") || "1";
  if (version !== "1" && version !== "2") throw invalid(`invalid version "${version}": use 1 or 2`);
  const filename = checkPath("dockerfile", value("dockerfile"));
  const buildArgs = Object.entries(json(query, "buildargs") ?? {});
  const cacheFrom = json(query, "cachefrom") ?? [];
  return {
    version,
    id: value("buildid"),
    remote: value("remote"),
    isDockerfileInBody: value("remote") === "client-session" && flag(query, "dockerfileinbody"),
    quiet: flag(query, "q"),
    names: [...new Set(texts(query, "t").filter(Boolean).map(newImageName))],
    target: toTarget(json(query, "outputs") ?? [], value("session")),
    contexts: json(query, "buildcontexts") ?? {},
    entitlements: texts(query, "allow"),
    request: {
      subdirectory: "",
      filename: filename === "." ? "" : filename,
      session: value("session"),
      target: value("target"),
      // null stands for a variable that is not set in the client's environment
      buildArgs: Object.fromEntries(
        buildArgs.filter((entry): entry is [string, string] => entry[1] !== null),
      ),
      labels: json(query, "labels") ?? {},
      platform: value("platform"),
      noCache: flag(query, "nocache"),
      pull: flag(query, "pull"),
      // BuildKit's clients list registry images here, which do not restrict the use of the local cache
      cacheFrom: version === "1" && cacheFrom.length > 0 ? cacheFrom : undefined,
      cacheImages: cacheFrom,
      classic: version === "1" ? { argNames: buildArgs.map(([name]) => name) } : undefined,
      run: toRunOptions(query),
    },
  };
}

function toRunOptions(query: Query): BuildRequest["run"] {
  const value = (name: string) => firstText(query, name);
  const number = (name: string) => integer(query, name, 0);
  const network = value("networkmode");
  const shmSize = number("shmsize");
  if (shmSize < 0) throw invalid("SHM size can not be less than 0");
  return {
    network: ["", "bridge"].includes(network) ? "default" : network,
    extraHosts: texts(query, "extrahosts").filter(Boolean).map(checkHost),
    hostname: "",
    shmSize,
    cgroupParent: value("cgroupparent"),
    resources: toResources({
      Memory: number("memory"),
      MemorySwap: number("memswap"),
      CpuShares: number("cpushares"),
      CpuPeriod: number("cpuperiod"),
      CpuQuota: number("cpuquota"),
      CpusetCpus: value("cpusetcpus"),
      CpusetMems: value("cpusetmems"),
      Ulimits: json(query, "ulimits") ?? [],
    }),
  };
}

function rejectUnsupported(query: Query): void {
  if (flag(query, "squash")) throw invalid("squash is only supported with experimental mode");
  if (texts(query, "securityopt").some(Boolean)) throw invalid("security options are not supported on linux");
  const isolation = firstText(query, "isolation");
  if (isolation !== "" && isolation !== "default")
    throw invalid(`unsupported isolation: "${isolation}": linux only supports 'default'`);
}

function toTarget(outputs: Static<typeof BuildParameters.outputs>, session: string): BuildTarget {
  const [output, ...more] = outputs;
  if (more.length > 0) throw invalid("multiple outputs not supported");
  const type = output?.Type ?? "";
  if (["", "image", "moby", "docker"].includes(type)) return "image";
  if (type === "cacheonly") return "cache";
  if (type !== "local" && type !== "tar")
    throw invalid(`output type "${type}" is not supported: use image, local, tar or cacheonly`);
  if (session === "")
    throw invalid(`output type "${type}" sends files to the client, which needs a session: use docker build`);
  return type;
}

function checkHost(host: string): string {
  if (!/^[^:=]+[:=].+$/.test(host)) throw invalid(`invalid host "${host}" in extrahosts: use NAME:ADDRESS`);
  return host;
}

/** A parameter whose value is JSON; undefined if it is missing, empty or null. */
function json<Name extends keyof typeof BuildParameters>(
  query: Query,
  name: Name,
): Static<(typeof BuildParameters)[Name]> | undefined {
  const source = firstText(query, name);
  if (source === "") return undefined;
  let parsed: unknown;
  try {
    parsed = JSON.parse(source);
  } catch (error) {
    throw invalid(`invalid value for ${name}: it is not JSON: ${(error as Error).message}`);
  }
  if (parsed === null) return undefined;
  const found = BuildParameters[name].read(parsed);
  if (found instanceof SchemaViolation)
    throw invalid(`invalid value for ${name}: ${`${found.place} ${found.text}`.trim()}`);
  return found as Static<(typeof BuildParameters)[Name]>;
}
