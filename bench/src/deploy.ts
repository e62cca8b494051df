import { execFile } from "node:child_process";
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
/** With `init`, the server ends at its stop signal: neither side waits out a grace period. */
const COMPOSE = `services:
  web: {build: ., init: true, ports: ["8080:80"], depends_on: [cache]}
  cache: {image: "${BASE}", init: true, command: busybox sleep 100000}
`;
const DOCKERFILE = `FROM ${BASE}
RUN busybox mkdir /www && echo dependencies > /installed
COPY source /
RUN busybox cp /source /www/index.html
CMD ["busybox", "httpd", "-f", "-h", "/www"]
`;

/** From a changed source file to the new version, with `creel up` and with `docker compose up --build --wait`. */
export const deploy: Bench = {
  peers: ["docker", "runc"],
  needs: ["docker"],
  rounds: 5,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const programs = docker26(log);
    const [config, project] = [join(dir, "config"), join(dir, "site")];
    for (const each of [config, project]) mkdirSync(each);
    symlinkSync(programs.plugins, join(config, "cli-plugins"));
    writeFileSync(join(project, "compose.yaml"), COMPOSE);
    writeFileSync(join(project, "Dockerfile"), DOCKERFILE);
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    const peer = await startDockerd(join(dir, "d"), cleanup, programs);
    for (const rest of [lab.rest("node1"), peer.rest]) await rest.post("/images/load", await baseImage());

    let version = 0;
    /** Returns the seconds until the new version is served, and adds those until the command has ended to `whole`. A probation only adds to those. */
    const side = (program: string, args: string[], address: string, whole: number[]) => async () => {
      const text = `version ${++version}`;
      writeFileSync(join(project, "source"), text);
      const started = performance.now();
      const seconds = () => (performance.now() - started) / 1000;
      const options = { cwd: project, env: { ...process.env, DOCKER_CONFIG: config }, timeout: TIMEOUT_MS };
      const command = promisify(execFile)(program, args, options).then(() => whole.push(seconds()));
      const [served] = await Promise.all([untilServed(address, text).then(seconds), command]);
      return served;
    };
    const whole = { creel: [] as number[], compose: [] as number[] };
    const compose = ["-H", `unix://${peer.socket}`, "compose", "up", "--build", "--wait"];
    const sides = {
      creel: side(
        join(root, "bin/creel"),
        ["-H", `unix://${lab.socket("node1")}`, "up", "--probation", "5s"],
        lab.node("node1").address,
        whole.creel,
      ),
      compose: side(find("docker")!, compose, peer.host.address, whole.compose),
    };
    const served = await interleave(rounds, sides, 1);

    const { address } = lab.node("node1");
    const creel = (...args: string[]): Promise<unknown> =>
      promisify(execFile)(join(root, "bin/creel"), ["-H", `unix://${lab.socket("node1")}`, ...args], {
        cwd: project,
        timeout: TIMEOUT_MS,
      });
    const good = await (await fetch(`http://${address}:8080/`)).text();
    const rollbacks: number[] = [];
    while (rollbacks.length < rounds) {
      const text = `version ${++version}`;
      writeFileSync(join(project, "source"), text);
      await creel("up", "--detach", "--probation", "1h");
      await untilServed(address, text);
      const started = performance.now();
      const back = untilServed(address, good).then(() =>
        rollbacks.push((performance.now() - started) / 1000),
      );
      await Promise.all([back, creel("stack", "rollback", "site", "--probation", "0s")]);
    }

    const time = (name: string) => ({ name, unit: "s", better: "less" }) as const;
    const command = { name: "docker compose up --build --wait", samples: whole.compose.slice(1) };
    return [
      measure(time("a changed file to the new version served"), served.creel, command, {
        of: "ratio",
        atMost: 0.2,
      }),
      measure(time("the same"), served.creel, {
        name: "served with docker compose",
        samples: served.compose,
      }),
      measure(time("the whole command, with a probation of 5 s"), whole.creel.slice(1), command),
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
