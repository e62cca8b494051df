import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

describe("a migration that hangs", () => {
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("blocks neither a rollback nor an urgent fix, and is killed only on request", async () => {
    const shop = new Project(fixture.lab, "shop");
    const up = (version: number, migration: string, flag: string): Promise<string> =>
      shop
        .write({
          "compose.yaml": `services:
  migrate: {image: busybox, command: "${migration}", stop_signal: SIGKILL}
  web:
    image: busybox
    command: sleep 1000
    stop_signal: SIGKILL
    environment: {VERSION: ${version}}
    depends_on: {migrate: {condition: service_completed_successfully}}`,
        })
        .ok("up", "--probation", "0s", flag);
    const migration = (): Promise<string> => shop.ok("ps", "-q", "-f", "name=shop_migrate");
    await up(1, "true", "-q");
    await up(2, "sleep 1000", "-d");
    const hung = await until("the migration runs", async () => (await migration()) || false);
    assert.match(await up(3, "true", "-d"), /3 is queued: job shop_migrate .* cancel --kill-jobs shop 2/);
    assert.equal(await shop.ok("stack", "cancel", "3"), "Deployment 3 of stack shop is cancelled");
    assert.match(await shop.ok("stack", "rollback"), /Cancelling deployment 2/);
    assert.match(await up(5, "true", "--now"), /runs no jobs/);
    assert.deepEqual([await shop.sh("web", "echo $VERSION"), await migration()], ["5", hung]);

    await shop.ok("stack", "cancel", "--kill-jobs");
    await up(6, "true", "-q");
    assert.deepEqual([await shop.sh("web", "echo $VERSION"), await migration()], ["6", ""]);
    await shop.ok("down");
  });
});
