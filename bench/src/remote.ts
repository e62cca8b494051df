import { execFile } from "node:child_process";
import { appendFileSync, copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { takeOffline } from "../../e2e/src/lab/offline.ts";
import { SshHosts } from "../../e2e/src/lab/ssh-hosts.ts";
import { dockerPlugins } from "../../e2e/src/servers/docker-plugins.ts";
import { NodeDockerd } from "../../e2e/src/servers/dockerd.ts";
import { root } from "../../tools/src/root.ts";
import type { Bench } from "./bench.ts";
import { BASE, baseImage } from "./build/bench.ts";
import { manyFiles } from "./build/contexts.ts";
import { folder, startCreel } from "./creel.ts";
import { untilServed } from "./deploy.ts";
import { type Measure, measure } from "./measure.ts";
import { find } from "./peers.ts";
import { interleave } from "./rounds.ts";
import { slowLink } from "./slow-link.ts";

const FILES = Number(process.env.CREEL_BENCH_FILES ?? 20_000);
const LINK = { roundTripMs: 50, bitsPerSecond: 20e6 };
const TIMEOUT_MS = 600_000;

function writeProject(dir: string, port: number): void {
  manyFiles(dir, BASE, FILES);
  appendFileSync(join(dir, "Dockerfile"), 'CMD ["busybox", "httpd", "-f", "-h", "/files"]\n');
  writeFileSync(
    join(dir, "compose.yaml"),
    `services:
  web: {build: ., init: true, ports: ["${port}:80"], depends_on: [cache]}
  cache: {image: "${BASE}", pull_policy: never, init: true, command: busybox sleep 100000}
`,
  );
}

/** `creel up` and `docker compose up` from a laptop: over SSH and a slow link, to one host that runs both daemons. */
export const remote: Bench = {
  peers: [],
  needs: ["docker", "runc", "iptables", "sshd", "busybox"],
  rounds: 5,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    takeOffline(lab);
    const { address } = lab.node("node1");
    const hosts = new SshHosts(lab);
    hosts.installCheckout("node1");
    const image = await baseImage();
    await lab.rest("node1").post("/images/load", image);
    const dockerd = await new NodeDockerd(lab).start(image);
    const docker = join(dir, "docker");
    copyFileSync(find("docker")!, docker);
    hosts.sh("node1", `ln -s ${docker} /usr/bin/docker; ln -s ${dockerd.socket} /run/docker.sock`);
    const link = await slowLink(LINK, { host: address, port: 22 });
    cleanup.add("the link", link.close);
    hosts.configure(`Host far\n  HostName 127.0.0.1\n  Port ${link.port}\n  HostKeyAlias ${address}`);
    const env = { ...process.env, ...hosts.env, DOCKER_CONFIG: dockerPlugins() };

    const side = (name: string, port: number, program: string, args: string[]) => {
      const cwd = join(dir, name);
      writeProject(cwd, port);
      let version = 0;
      return (changes: boolean) => async (): Promise<number> => {
        if (changes) writeFileSync(join(cwd, "files/index.html"), `version ${++version}`);
        const [started, uploaded] = [performance.now(), link.uploaded()];
        await promisify(execFile)(program, ["-H", "ssh://root@far", ...args], {
          cwd,
          env,
          timeout: TIMEOUT_MS,
        });
        await untilServed(address, `version ${version}`, port);
        const seconds = (performance.now() - started) / 1000;
        log(
          `${name}: ${seconds.toFixed(1)} s, ${link.uploaded() - uploaded} bytes sent, ${hosts.calls().length} SSH logins`,
        );
        return seconds;
      };
    };
    const creel = side("creel", 8080, join(root, "bin/creel"), ["up", "--probation", "0s"]);
    const compose = side("compose", 8081, docker, ["compose", "up", "--build", "--wait"]);
    const changed = await interleave(rounds, { creel: creel(true), compose: compose(true) }, 1);
    const unchanged = await interleave(rounds, { creel: creel(false), compose: compose(false) });

    const time = (name: string) => ({ name, unit: "s", better: "less" }) as const;
    const peer = (samples: number[]) => ({ name: "docker compose up --build --wait", samples });
    return [
      measure(
        time(`up with one changed file of ${FILES}, including the SSH login`),
        changed.creel,
        peer(changed.compose),
        {
          of: "ratio",
          atMost: 0.15,
        },
      ),
      measure(
        time("up with nothing to change, including the SSH login"),
        unchanged.creel,
        peer(unchanged.compose),
        {
          of: "value",
          atMost: 1.5,
        },
      ),
    ];
  },
};
