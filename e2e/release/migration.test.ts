import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { Project } from "../src/clients/project.ts";
import { busyboxImage } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { NodeDockerd } from "../src/servers/dockerd.ts";
import { until } from "../src/wait.ts";
import { install, useRelease } from "./releases.ts";

/** The container ignores its stop signal until the last file exists. */
const FILE = `services:
  db:
    image: busybox
    command: sh -c 'trap "test -e /data/3 && exit" TERM; while true; do sleep 1; done'
    restart: always
    stop_grace_period: 10m
    volumes: ["data:/data"]
volumes: {data: {}}`;

describe("a migration from Docker that 0.5.0 has begun", function () {
  const previous = useRelease("a8cea428");
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1, installation: previous });

  it("resumes after an upgrade between two passes of its copy, and goes back", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    const dockerd = await new NodeDockerd(lab).start(await busyboxImage());
    // a lab passes --docker-socket only to the current release
    symlinkSync(dockerd.socket, join(lab.execRoot("node1"), "../docker.sock"));
    const shop = new Project(lab, "shop", "node1").write({ "compose.yaml": FILE });
    const inDocker = (script: string): Promise<string> => dockerd.ok("exec", "shop-db-1", "sh", "-c", script);
    await dockerd.ok("compose", "--project-directory", shop.dir, "up", "-d");
    await inDocker("echo early > /data/1");
    shop.installation = previous;
    await shop.ok("up", "--from-docker", "--detach");
    const procedures = () => lab.rest("node1").get<{ Step: string }[]>("/creel/procedures");
    await until("Docker is being stopped", async () => (await procedures())[0]?.Step === "stop-docker");

    await install(lab, "node1", root, "creeld");
    shop.installation = root;
    await inDocker("echo late > /data/2");
    await dockerd.ok("kill", "shop-db-1");
    await shop.ok("up", "--from-docker");
    await shop.sh("db", "echo creel > /data/3");
    await shop.ok("down", "--to-docker");
    assert.equal(await inDocker("cat /data/*"), "early\nlate\ncreel");
  });
});
