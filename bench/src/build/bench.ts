import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { docker26 } from "../../../e2e/src/servers/docker26.ts";
import { buildImage } from "../../../tools/src/image.ts";
import type { Bench } from "../bench.ts";
import { folder, startCreel } from "../creel.ts";
import { startDockerd } from "../dockerd.ts";
import { type Measure, measure } from "../measure.ts";
import { find } from "../peers.ts";
import { interleave } from "../rounds.ts";
import { largeContext, manyFiles, runSteps } from "./contexts.ts";

/** The name of {@link baseImage}. */
export const BASE = "creel-bench-base:latest";
const TIMEOUT_MS = 600_000;

/** A busybox image, from the program of this machine. */
export async function baseImage(): Promise<Buffer> {
  const path = ["/bin/busybox", "/usr/bin/busybox"].find(existsSync);
  if (path === undefined) throw new Error("busybox is missing: apt-get install busybox-static");
  const files = [
    { path: "bin/" },
    { path: "bin/busybox", content: readFileSync(path), mode: 0o755 },
    { path: "bin/sh", link: "busybox" },
  ];
  return buildImage({ tag: BASE, files, cmd: ["/bin/sh"] });
}

function row(name: string, samples: { creel: number[]; dockerd: number[] }, atMost: number): Measure {
  const peer = { name: "BuildKit of dockerd 26.1", samples: samples.dockerd };
  return measure({ name, unit: "s", better: "less" }, samples.creel, peer, { of: "ratio", atMost });
}

/** The time of `docker build`, with the same client and the buildx plugin on both sides. */
export const build: Bench = {
  peers: ["docker", "runc", "iptables"],
  needs: ["docker"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const programs = docker26(log);
    const config = join(dir, "config");
    mkdirSync(config);
    symlinkSync(programs.plugins, join(config, "cli-plugins"));
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    const peer = await startDockerd(join(dir, "d"), cleanup, programs);

    /** Runs the docker client; returns the seconds that it took. */
    const client = (socket: string, args: string[], input?: Buffer): number => {
      execFileSync("sync");
      const started = performance.now();
      const env = { ...process.env, DOCKER_CONFIG: config, DOCKER_CLI_HINTS: "false" };
      const options = { env, timeout: TIMEOUT_MS, encoding: "utf8", ...(input && { input }) } as const;
      const { status, stderr } = spawnSync(find("docker")!, ["-H", `unix://${socket}`, ...args], options);
      if (status !== 0) throw new Error(`docker ${args.join(" ")} failed: ${stderr.slice(-2000)}`);
      return (performance.now() - started) / 1000;
    };
    const sockets = { creel: lab.socket("node1"), dockerd: peer.socket };
    const image = await baseImage();
    for (const socket of Object.values(sockets)) client(socket, ["load"], image);
    const compare = (side: (socket: string) => number) =>
      interleave(rounds, {
        creel: async () => side(sockets.creel),
        dockerd: async () => side(sockets.dockerd),
      });
    const from = (context: string) => (socket: string) =>
      client(socket, ["build", "-q", "-t", "creel-bench-built", context]);

    const steps = join(dir, "steps");
    mkdirSync(steps);
    let unique = 0;
    log("20 RUN steps");
    const uncached = await compare((socket) => {
      writeFileSync(join(steps, "Dockerfile"), runSteps(BASE, 20, unique++));
      return from(steps)(socket);
    });
    for (const socket of Object.values(sockets)) from(steps)(socket);
    const cached = await compare(from(steps));
    const stepMeasures = [
      row("20 RUN steps, nothing cached", uncached, 1 / 6),
      row("the same, all cached", cached, 1.2),
    ];
    if (process.env.CREEL_BENCH_PART === "steps") return stepMeasures;

    log("a context of 1 GB");
    const large = join(dir, "large");
    largeContext(large, BASE);
    const copied = await compare((socket) => {
      client(socket, ["builder", "prune", "-af"]);
      return from(large)(socket);
    });

    log("a context of 50,000 files");
    const many = join(dir, "many");
    const changed = manyFiles(many, BASE, 50_000);
    for (const socket of Object.values(sockets)) from(many)(socket);
    const oneChanged = await compare((socket) => {
      writeFileSync(changed, `changed ${unique++}\n`);
      return from(many)(socket);
    });

    return [
      ...stepMeasures,
      row("a context of 1 GB in 8 COPY steps", copied, 0.5),
      row("a context of 50,000 files, one changed", oneChanged, 0.5),
    ];
  },
};
