import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { statfsSync } from "node:fs";
import { join } from "node:path";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { confine, usedMemory } from "../../src/lab/confine.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { eventually, until } from "../../src/wait.ts";

const MIB = 1 << 20;
const DEPLOYMENTS = 300;
const ASSETS = 30;
const ASSET_BYTES = 200_000;
/**
 * The allowed growth from the second hundred samples to the third. A hundred leaked images would take 100 MiB, and
 * their changed files 30.
 */
const TOLERANCE = { disk: 12 * MIB, memory: 20 * MIB };

const composeFile = (commit: number): string => `services:
  web:
    image: app:${commit}
    build: app
    command: busybox httpd -f -h /public
    volumes: ["./public:/public:ro"]
    labels: {creel.http.hosts: shop.internal, creel.http.port: "80"}
    stop_signal: SIGKILL
    deploy: {update_config: {monitor: 1ms}}
  db: {image: busybox, command: sleep 1000000, volumes: ["data:/data"], stop_signal: SIGKILL}
volumes: {data: }`;

describe("a node with 1 GB of memory and a 10 GB disk", () => {
  // The build cache is scaled down with the images, so that it reaches its limit early.
  const fixture = useLab({
    nodes: 1,
    disk: { kind: "ext4", megabytes: 10_000 },
    flags: ["--build-cache-size=20m"],
  });

  it(`takes ${DEPLOYMENTS} deployments with flat disk and memory use`, async () => {
    const { lab } = fixture;
    await confine(lab, { memory: 1024 * MIB, pids: 7_000 });
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const shop = new Project(lab, "shop").write({
      "app/Dockerfile": "FROM busybox\nCOPY code /\nRUN touch /built",
    });
    for (let i = 0; i < ASSETS; i++) shop.write({ [`public/${i}`]: randomBytes(ASSET_BYTES) });
    await until("the manager leads", () => shop.ok("node", "ls"));

    const samples: (typeof TOLERANCE)[] = [];
    for (let commit = 1; commit <= DEPLOYMENTS; commit++) {
      shop.write({
        "compose.yaml": composeFile(commit),
        "app/code": randomBytes(MIB / 2),
        "public/index.html": `release ${commit}`,
        [`public/${commit % ASSETS}`]: randomBytes(ASSET_BYTES + commit),
      });
      await shop.ok("up", "-q", "--probation=100ms");
      const { blocks, bfree, bsize } = statfsSync(lab.dir);
      const [disk, memory] = [(blocks - bfree) * bsize, usedMemory(lab.cgroup)];
      samples.push({ disk, memory });
      if (commit % 20 === 0)
        console.log(`      ${commit}: disk ${disk >> 20} MiB, memory ${memory >> 20} MiB`);
    }

    for (const kind of ["disk", "memory"] as const) {
      // the Raft log and the heap rise and fall
      const mean = (from: number): number =>
        samples.slice(from, from + 100).reduce((sum, sample) => sum + sample[kind], 0) / 100;
      const summary = `${kind}: from ${mean(100) >> 20} to ${mean(200) >> 20} MiB`;
      console.log(`      ${summary}`);
      assert.ok(mean(200) - mean(100) < TOLERANCE[kind], summary);
    }
    assert.doesNotMatch(
      await shop.ok("service", "ps", "-q", "shop_db"),
      /\n/,
      "the database has never restarted",
    );
    await shop.ok("stack", "rollback", "-q", "shop", String(DEPLOYMENTS - 9));
    assert.equal(await shop.sh("web", "cat /public/index.html"), `release ${DEPLOYMENTS - 9}`);
    await eventually("system df accounts for the data root", async () => {
      const rows = (await shop.ok("system", "df")).matchAll(/^.*? ([\d.]+)([kMG]?)B/gm);
      const shown = rows.reduce(
        (sum, [, size, unit = ""]) => sum + Number(size) * 1000 ** " kMG".indexOf(unit),
        0,
      );
      const real = Number.parseInt(String(execFileSync("du", ["-sxB1", join(lab.dir, "node1/data")])), 10);
      assert.ok(Math.abs(shown - real) < 0.1 * real, `${shown} of ${real} bytes`);
    });
  }).timeout(2 * 3_600_000);
});
