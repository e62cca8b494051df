import { randomUUID } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { pipeline } from "node:stream";
import { createGzip } from "node:zlib";
import type { QueryOf } from "@creel/shared/api/rest";
import { invalid } from "@creel/shared/errors";
import { sourceLines } from "@creel/shared/source-lines";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import { Credentials } from "../../config/credentials.ts";
import { readConfig } from "../../config/files.ts";
import { proxyVariables } from "../../config/proxies.ts";
import type { Context } from "../../context.ts";
import { keyValues } from "../../options/key-values.ts";
import { collectUlimits, type Ulimit } from "../../options/ulimits.ts";
import {
  collect,
  parseInteger,
  parseSize,
  parseSizeOrUnlimited,
  parseWholeNumber,
} from "../../options/values.ts";
import { humanSize } from "../../output/format.ts";
import { canRedraw } from "../../output/live-region.ts";
import { logOutput } from "../../output/log-output.ts";
import { StatusLines } from "../../output/status-lines.ts";
import { addressOf } from "../../rest/address.ts";
import { type Attachables, findAgent, readSecret } from "./attachables.ts";
import { type BuildContext, openContext, openFiles } from "./context.ts";
import {
  BriefDisplay,
  type BuildDisplay,
  followBuild,
  LiveDisplay,
  PlainDisplay,
  QuietDisplay,
} from "./progress.ts";

interface BuildOptions {
  tag?: string[];
  file?: string;
  target?: string;
  buildArg?: string[];
  buildContext?: string[];
  allow?: string[];
  label?: string[];
  cache: boolean;
  cacheFrom?: string[];
  pull?: boolean;
  platform?: string;
  quiet?: boolean;
  progress: "auto" | "plain" | "tty";
  compress?: boolean;
  secret?: string[];
  ssh?: string[];
  iidfile?: string;
  network?: string;
  addHost?: string[];
  memory?: number;
  memorySwap?: number;
  shmSize?: number;
  ulimit?: Ulimit[];
  cpuShares?: number;
  cpuPeriod?: number;
  cpuQuota?: number;
  cpusetCpus?: string;
  cpusetMems?: string;
  cgroupParent?: string;
}

/** `creel build` */
export function build(command: Command, bind: Bind): void {
  command
    .argument("<context>", "directory, Git repository URL, archive URL, or - for stdin")
    .option("-t, --tag <name[:tag]>", "image name and optional tag", collect)
    .option("-f, --file <file>", "path to the Dockerfile (default: Dockerfile in the context)")
    .option("--target <stage>", "stage to build (default: the last one)")
    .option(
      "--build-arg <name[=value]>",
      "set a build argument; NAME alone uses the environment variable",
      collect,
    )
    .option(
      "--build-context <name=source>",
      "additional build context: a directory, a URL, or docker-image://NAME",
      collect,
    )
    .option(
      "--allow <entitlement>",
      "allow an entitlement: security.insecure, for RUN --security=insecure",
      collect,
    )
    .option("--label <key=value>", "set an image label", collect)
    .option("--secret <id=ID,src=FILE>", "secret for RUN --mount=type=secret; also env=NAME", collect)
    .option("--ssh <id[=socket]>", "SSH agent for RUN --mount=type=ssh, such as default", collect)
    .option("--no-cache", "do not use the build cache")
    .option("--cache-from <image>", "use the build cache only if one of these images is on the node", collect)
    .option("--pull", "check registries for newer base images")
    .option("--platform <platform>", "platform of the image: OS/ARCH[/VARIANT]")
    .option("-q, --quiet", "print only the image ID")
    .addOption(
      new Option("--progress <type>", "progress output: plain shows everything, tty one line per step")
        .choices(["auto", "plain", "tty"])
        .default("auto"),
    )
    .option("--compress", "compress the build context with gzip")
    .option("--iidfile <file>", "write the image ID to this file")
    .option("--network <network>", "network for RUN instructions: NAME, host or none")
    .option("--add-host <name:address>", "add an /etc/hosts entry for RUN instructions", collect);
  addLimitOptions(command);
  command.action(bind(run));
  examples(
    command,
    "creel build -t app:1 .",
    "creel build -f deploy/Dockerfile --build-arg VERSION=2 --target test .",
    "creel build -t app https://git.example.com/app.git#main",
    "creel build - < Dockerfile",
  );
}

/** Adds the resource limit options for RUN instructions. */
function addLimitOptions(command: Command): void {
  command
    .option("-m, --memory <bytes>", "memory limit for RUN instructions", parseSize)
    .option(
      "--memory-swap <bytes>",
      "limit for memory plus swap; -1 for unlimited swap",
      parseSizeOrUnlimited,
    )
    .option("--shm-size <bytes>", "size of /dev/shm", parseSize)
    .option("--ulimit <name=soft[:hard]>", "ulimit for RUN instructions", collectUlimits)
    .option("-c, --cpu-shares <n>", "CPU shares (relative weight) for RUN instructions", parseWholeNumber)
    .option("--cpu-period <µs>", "CPU CFS period", parseWholeNumber)
    .option("--cpu-quota <µs>", "CPU CFS quota", parseInteger)
    .option("--cpuset-cpus <cpus>", "allowed CPUs, such as 0-3,5")
    .option("--cpuset-mems <nodes>", "allowed NUMA memory nodes, such as 0-1")
    .option("--cgroup-parent <cgroup>", "parent cgroup for RUN instructions");
}

async function run(context: Context, location: string, o: BuildOptions): Promise<void> {
  if (o.iidfile !== undefined) rmSync(o.iidfile, { force: true });
  const attachables = { secrets: new Map(o.secret?.map(readSecret)), agents: new Map(o.ssh?.map(findAgent)) };
  const source = await openContext(location, o.file, {
    maySync: !o.compress && context.client.host.socketPath === undefined,
  });
  // An error destroys the last stream, whose reader reports it.
  if (o.compress && source.source) source.body = pipeline(source.body!, createGzip(), () => {});
  const image = await sendBuild(context, source, o, { attachables });
  if (o.iidfile !== undefined) writeFileSync(o.iidfile, image);
  if (o.quiet) context.print(image);
}

/** The client-side inputs, output settings and callbacks of a build. */
interface BuildIO {
  attachables: Attachables;
  /** The destination of plain output. The live display does not use it. */
  output?: NodeJS.WriteStream;
  /** Shows only the steps that run or fail. */
  isBrief?: boolean;
  observe?: (text: string) => void;
  /** Called with the digest of each named context that is a local directory. */
  onContext?: (name: string, digest: string) => void;
}

/** Runs a build on the daemon, displays its progress and returns the image ID. */
export async function sendBuild(
  context: Context,
  source: BuildContext,
  o: BuildOptions,
  io: BuildIO,
): Promise<string> {
  const { attachables } = io;
  if (!source.sync && attachables.secrets.size + attachables.agents.size === 0)
    return await requestBuild(context, source, o, undefined, io);
  const { openSession } = await import("./session.ts");
  const id = randomUUID();
  // The daemon waits for a build's session, so both requests are sent at once.
  const opening = openSession(context.client, id, { ...attachables, sync: source.sync });
  try {
    const [image] = await Promise.all([requestBuild(context, source, o, id, io), opening]);
    return image;
  } finally {
    // A failure to open the session is thrown above.
    opening.then((session) => session.close()).catch(() => {});
  }
}

async function requestBuild(
  context: Context,
  source: BuildContext,
  o: BuildOptions,
  session: string | undefined,
  { output = process.stdout, isBrief = false, observe, onContext }: Omit<BuildIO, "attachables">,
): Promise<string> {
  const buildcontexts = o.buildContext?.length
    ? JSON.stringify(await namedContexts(context, o, onContext))
    : undefined;
  const query = { ...buildQuery(o, source, addressOf(context.client.host)), session, buildcontexts };
  const live = !o.quiet && isLive(o.progress);
  const { client, warn } = context;
  const auths = new Credentials().all((error) => warn(`creel: ${error.message}`));
  const header = Buffer.from(JSON.stringify(auths)).toString("base64url");
  const stopProgress = live && source.body && !source.sync ? showUpload(source, isBrief) : () => {};
  const response = await client
    .with({ "x-registry-config": header })
    .open("POST /build", { query, body: source.body })
    .catch((error: Error) => {
      const line = Number(/\bon line (\d+)/.exec(error.message)?.[1]);
      if (source.source && line > 0) warn(sourceLines(source.source, { start: line, end: line }));
      throw error;
    })
    .finally(stopProgress);
  const display = o.quiet ? new QuietDisplay() : progressDisplay(live, output);
  return await followBuild(response, isBrief ? new BriefDisplay(display) : display, observe);
}

/**
 * Maps each `--build-context` name to its source. A request can carry only one archive, so each directory is first built into
 * an image.
 */
async function namedContexts(
  context: Context,
  { buildContext = [], platform }: BuildOptions,
  onContext: BuildIO["onContext"],
): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const option of buildContext) {
    const [name, location] = option.split(/=(.*)/s);
    if (!name || !location) throw invalid(`invalid build context "${option}": use NAME=SOURCE`);
    found[name] = location;
    if (/^([a-z-]+:\/\/|git@)/.test(location)) continue;
    const files = await openFiles(location);
    const image = await requestBuild(
      context,
      files,
      { cache: true, quiet: true, progress: "plain", platform },
      undefined,
      {},
    );
    found[name] = `docker-image://${image}`;
    onContext?.(name, files.digest!());
  }
  return found;
}

/** Shows the progress of the context upload. Returns a function that stops the display. */
function showUpload(source: BuildContext, isBrief: boolean): () => void {
  const lines = new StatusLines(false);
  const text = () => `Sending the build context  ${humanSize(source.bytes())}`;
  const timer = setInterval(() => lines.show(text(), []), 200);
  return () => {
    clearInterval(timer);
    if (isBrief) lines.clear();
    else lines.finish([text()]);
  };
}

function progressDisplay(live: boolean, output: NodeJS.WriteStream): BuildDisplay {
  return live ? new LiveDisplay() : new PlainDisplay((text) => logOutput(output).write(text));
}

function isLive(progress: BuildOptions["progress"]): boolean {
  if (progress !== "auto") return progress === "tty";
  return canRedraw();
}

function buildQuery(o: BuildOptions, source: BuildContext, daemon: string): QueryOf<"POST /build"> {
  const parameters = {
    t: o.tag,
    allow: o.allow,
    extrahosts: o.addHost,
    remote: source.remote,
    dockerfile: source.dockerfile,
    dockerfileinbody: source.sync && 1,
    target: o.target,
    buildargs: JSON.stringify({ ...proxyVariables(readConfig(), daemon), ...buildArgs(o.buildArg ?? []) }),
    labels: JSON.stringify(keyValues(o.label)),
    nocache: o.cache ? undefined : 1,
    cachefrom: o.cacheFrom && JSON.stringify(o.cacheFrom),
    pull: o.pull ? 1 : undefined,
    platform: o.platform,
    networkmode: o.network,
    memory: o.memory,
    memswap: o.memorySwap,
    shmsize: o.shmSize,
    ulimits: o.ulimit && JSON.stringify(o.ulimit),
    cpushares: o.cpuShares,
    cpuperiod: o.cpuPeriod,
    cpuquota: o.cpuQuota,
    cpusetcpus: o.cpusetCpus,
    cpusetmems: o.cpusetMems,
    cgroupparent: o.cgroupParent,
  };
  return Object.fromEntries(Object.entries(parameters).filter(([, value]) => value !== ""));
}

/** `NAME` alone takes the value of the environment variable; null stands for one that is not set. */
function buildArgs(args: string[]): Record<string, string | null> {
  return Object.fromEntries(
    args.map((arg) => {
      const [name = "", value] = arg.split(/=(.*)/s);
      return [name, value ?? process.env[name] ?? null];
    }),
  );
}
