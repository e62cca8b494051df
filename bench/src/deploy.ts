import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { docker26 } from "../../e2e/src/servers/docker26.ts";
import { root } from "../../tools/src/root.ts";
import type { Bench } from "./bench.ts";
import { BASE, baseImage } from "./build/bench.ts";
import { folder, startCreel } from "./creel.ts";
import { startDockerd } from "./dockerd.ts";
import { type Measure, measure } from "./measure.ts";
import { find } from "./peers.ts";
import { interleave } from "./rounds.ts";

const TIMEOUT_MS = 120_000;
const POLL_MS = 10;
const PROBATION_SECONDS = 5;
/** With `init`, the programs exit on their stop signal: neither side waits out a grace period. */
const COMPOSE = `services:
  web: {build: ., init: true, ports: ["8080:80"], depends_on: [cache]}
  cache: {image: "${BASE}", init: true, command: busybox sleep 100000}
`;
/** A web service and a worker, which both get the changed file. */
const WITH_WORKER = `services:
  web: {build: ., init: true, ports: ["8081:80"]}
  worker: {build: ., init: true, command: busybox sleep 100000}
`;
const DOCKERFILE = `FROM ${BASE}
RUN busybox mkdir /www && echo dependencies > /installed
COPY source /
RUN busybox cp /source /www/index.html
CMD ["busybox", "httpd", "-f", "-h", "/www"]
`;

interface Project {
  dir: string;
  port: number;
}

function createProject(dir: string, compose: string, port: number): Project {
  mkdirSync(dir);
  writeFileSync(join(dir, "compose.yaml"), compose);
  writeFileSync(join(dir, "Dockerfile"), DOCKERFILE);
  return { dir, port };
}

/** Returns the text that the new version serves. */
function changeSource({ dir }: Project): string {
  const text = `version ${randomUUID()}`;
  writeFileSync(join(dir, "source"), text);
  return text;
}

/** Changes a file and deploys it. Returns the seconds until it is served, and until the command has ended. */
async function timeChange(project: Project, address: string, command: () => Promise<unknown>) {
  const text = changeSource(project);
  const started = performance.now();
  const seconds = () => (performance.now() - started) / 1000;
  const [served, ended] = await Promise.all([
    untilServed(address, text, project.port).then(seconds),
    command().then(seconds),
  ]);
  return { served, ended };
}

/** From a changed source file to the new version, with `creel up` and with `docker compose up --build --wait`. */
export const deploy: Bench = {
  peers: ["docker", "runc", "iptables"],
  needs: ["docker"],
  rounds: 5,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const programs = docker26(log);
    const config = join(dir, "config");
    mkdirSync(config);
    symlinkSync(programs.plugins, join(config, "cli-plugins"));
    const site = createProject(join(dir, "site"), COMPOSE, 8080);
    const shop = createProject(join(dir, "shop"), WITH_WORKER, 8081);
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    const peer = await startDockerd(join(dir, "d"), cleanup, programs);
    for (const rest of [lab.rest("node1"), peer.rest]) await rest.post("/images/load", await baseImage());

    const { address } = lab.node("node1");
    const run = (program: string, args: string[], { dir: cwd }: Project): Promise<unknown> =>
      promisify(execFile)(program, args, {
        cwd,
        env: { ...process.env, DOCKER_CONFIG: config },
        timeout: TIMEOUT_MS,
      });
    const creel = (project: Project, ...args: string[]) =>
      run(join(root, "bin/creel"), ["-H", `unix://${lab.socket("node1")}`, ...args], project);
    const up = (project: Project, ...more: string[]) =>
      timeChange(project, address, () => creel(project, "up", `--probation=${PROBATION_SECONDS}s`, ...more));
    const composeUp = (project: Project) =>
      timeChange(project, peer.host.address, () =>
        run(find("docker")!, ["-H", `unix://${peer.socket}`, "compose", "up", "--build", "--wait"], project),
      );

    const served = await interleave(
      rounds,
      { creel: async () => (await up(site)).served, compose: async () => (await composeUp(site)).ended },
      1,
    );
    const whole = await interleave(
      rounds,
      {
        compose: async () => (await composeUp(shop)).ended,
        beyondProbation: async () => (await up(shop)).ended - PROBATION_SECONDS,
        async untilLive() {
          const { served, ended } = await up(shop, "--until-live");
          // Follows the same deployment to its end, so that it disturbs no other sample.
          await creel(shop, "up");
          return Math.max(served, ended);
        },
      },
      1,
    );

    const good = await (await fetch(`http://${address}:8080/`)).text();
    const rollbacks: number[] = [];
    while (rollbacks.length < rounds) {
      const text = changeSource(site);
      await creel(site, "up", "--detach", "--probation", "1h");
      await untilServed(address, text);
      const started = performance.now();
      const back = untilServed(address, good).then(() =>
        rollbacks.push((performance.now() - started) / 1000),
      );
      await Promise.all([back, creel(site, "stack", "rollback", "site", "--probation", "0s")]);
    }

    const time = (name: string) => ({ name, unit: "s", better: "less" }) as const;
    const compose = (samples: number[]) => ({ name: "docker compose up --build --wait", samples });
    return [
      measure(time("a changed file to the new version served"), served.creel, compose(served.compose), {
        of: "ratio",
        atMost: 0.2,
      }),
      measure(
        time("a web service and a worker: up, beyond the probation"),
        whole.beyondProbation,
        undefined,
        {
          of: "value",
          atMost: 1.5,
        },
      ),
      measure(time("a web service and a worker: up --until-live"), whole.untilLive, compose(whole.compose), {
        of: "ratio",
        atMost: 0.5,
      }),
      measure(time("stack rollback during the probation to the old version served"), rollbacks, undefined, {
        of: "value",
        atMost: 1,
      }),
    ];
  },
};

/** Waits until a site responds with this text. */
export async function untilServed(address: string, text: string, port = 8080): Promise<void> {
  for (const end = Date.now() + TIMEOUT_MS; Date.now() < end; await delay(POLL_MS)) {
    const request = { signal: AbortSignal.timeout(500), headers: { connection: "close" } };
    const answer = await fetch(`http://${address}:${port}/`, request)
      .then((response) => response.text())
      .catch(() => "");
    if (answer === text) return;
  }
  throw new Error(`${address} does not serve ${text}`);
}
