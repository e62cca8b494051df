import { get } from "node:https";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Project } from "../../e2e/src/clients/project.ts";
import { copyDjango, djangoImages } from "../../e2e/src/images/django.ts";
import { takeOffline } from "../../e2e/src/lab/offline.ts";
import { NodeDockerd } from "../../e2e/src/servers/dockerd.ts";
import { until } from "../../e2e/src/wait.ts";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { makeCertificate, startCaddy } from "./http/others.ts";
import { type Measure, measure } from "./measure.ts";
import { footprintOf, processesOf } from "./processes.ts";

const HOST = "notes.bench.internal";
const CADDY_PORT = 8443;
const REQUESTS = 100;
const SETTLE_MS = Number(process.env.CREEL_BENCH_SETTLE_SECONDS ?? 90) * 1000;
const PAUSE_MS = 5_000;
const TIMEOUT_MS = 600_000;
const DOCKER_AND_CADDY = /^\S*(dockerd|containerd|docker-proxy|caddy)/;

function servesLogin(host: string, port: number): Promise<boolean> {
  const options = {
    host,
    port,
    path: "/login",
    servername: HOST,
    headers: { host: HOST },
    rejectUnauthorized: false,
  };
  return new Promise((resolve, reject) =>
    get({ ...options, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) =>
      resolve(response.resume().statusCode === 200),
    ).on("error", reject),
  );
}

/** The memory of everything but the containers, on a node that serves the example `notes` over HTTPS. */
export const footprint: Bench = {
  peers: [],
  needs: ["docker", "runc", "iptables", "caddy", "restic", "rsync", "busybox"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const images = await djangoImages();
    // the first start in a checkout compiles code, which takes memory
    await (await startCreel(join(dir, "first"), 1, 1, cleanup)).down();
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    takeOffline(lab);
    const { address, pid } = lab.node("node1");
    const project = new Project(lab, "notes", "node1");
    copyDjango(project.dir);
    project.write({ ".env": `POSTGRES_PASSWORD=bench\nALLOWED_HOSTS=*\nHOST=${HOST}\n` });
    const files = ["compose.yaml", "compose.prod.yaml"].flatMap((name) => ["-f", join(project.dir, name)]);

    const sample = async (port: number, programs?: RegExp): Promise<number[]> => {
      for (let i = 0; i < REQUESTS; i++)
        await until("the site responds", () => servesLogin(address, port), TIMEOUT_MS);
      const samples: number[] = [];
      for (let round = 0; round < rounds; round++) {
        await delay(round === 0 ? SETTLE_MS : PAUSE_MS);
        samples.push(footprintOf(processesOf(pid, programs)));
      }
      const byName = Map.groupBy(processesOf(pid, programs), ({ command }) =>
        basename(command.split(" ")[0] ?? ""),
      );
      for (const [name, all] of byName) log(`${all.length} × ${name}: ${footprintOf(all).toFixed(1)} MB`);
      return samples;
    };

    for (const image of images) await lab.rest("node1").call("POST", "/images/load", image, TIMEOUT_MS);
    await lab
      .rest("node1")
      .post("/creel/backups/init", { Repository: join(dir, "backups"), Password: "bench" });
    await project.ok("up", ...files, "--pull", "never", "--probation", "0s");
    await project.ok("backup", "run");
    const own = await sample(443);
    await project.ok("down", ...files);

    const dockerd = await new NodeDockerd(lab).start(...images);
    await dockerd.ok("compose", ...files, "up", "--detach", "--build", "web", "worker");
    const web = await dockerd.ok(
      "inspect",
      "-f",
      "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}",
      "notes-web-1",
    );
    await startCaddy(lab, dir, makeCertificate(dir), `${web}:8000`, [HOST], CADDY_PORT);
    const peer = {
      name: "dockerd, containerd and Caddy",
      samples: await sample(CADDY_PORT, DOCKER_AND_CADDY),
    };
    const name = "all of Creel with notes, a route and backups";
    return [measure({ name, unit: "MB", better: "less" }, own, peer, { of: "ratio", atMost: 0.7 })];
  },
};
