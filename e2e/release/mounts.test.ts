import assert from "node:assert/strict";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { Project } from "../src/clients/project.ts";
import { FolderRepository } from "../src/database/backups.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { until } from "../src/wait.ts";
import { install, useRelease } from "./releases.ts";

const IDLE = "image: busybox, command: sleep 1000, stop_signal: SIGKILL, restart: always";
const COMPOSE = `services:
  app: {${IDLE}, volumes: [./data:/data, ./kept:/kept, /etc/localtime:/etc/localtime, media:/media]}
  second: {${IDLE}, volumes: [media:/media], depends_on: [app]}
volumes: {media: {external: true}}`;

describe("mounts during an upgrade from 0.6.0", function () {
  const previous = useRelease("06f1bdb6");
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1, installation: previous });

  it("keep their data and backups, and an external bound volume starts after a reboot", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const shop = new Project(lab, "shop", "node1").write({ "compose.yaml": COMPOSE, "kept/file": "kept " });
    const device = join(lab.dir, "media");
    mkdirSync(device);
    await shop.ok("volume", "create", "-o", "type=none", "-o", "o=bind", "-o", `device=${device}`, "media");
    await new FolderRepository(lab).init();
    const up = (): Promise<string> => shop.ok("up", "--probation=0s");
    shop.installation = previous;
    await up();
    await shop.sh("app", "echo -n 'data ' > /data/file; echo media > /media/file");
    shop.installation = root;
    const status = async () => (await shop.run(["backup", "status"])).stdout;
    const backedUp = async () => (await status()).match(/^(?!Problem:)\S+/gm)?.sort();
    const before = await backedUp();
    assert.ok(before?.some((name) => name.endsWith("/kept")));

    await install(lab, "node1", root, "creeld");
    assert.match(await up(), /Nothing to change/);
    assert.deepEqual(await backedUp(), before);
    // in 0.6.0, this volume makes the backup of the others fail too
    assert.match(await status(), /^Problem: +media of .* is not backed up/m);
    assert.match(await shop.ok("backup", "run"), /\/kept\b.*backed up/);
    await lab.kill("node1");
    await lab.restart("node1");
    takeOffline(lab);
    await until("both run", async () => (await shop.sh("second", "cat /media/file")) === "media");
    await shop.ok("down");
    await up();
    assert.equal(await shop.sh("app", "cat /data/file /kept/file /media/file"), "data kept media");
    assert.ok(!existsSync(join(shop.dir, "data")));
  });
});
