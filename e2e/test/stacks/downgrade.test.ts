import assert from "node:assert/strict";
import { useLab } from "../../src/fixture.ts";
import { busyboxImage, loadEverywhere } from "../../src/images.ts";
import { takeOffline } from "../../src/offline.ts";
import { Project } from "../../src/project.ts";

describe("someone else's image that fails", () => {
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("is rolled back only if it has not written to its volume", async () => {
    const app = new Project(fixture.lab, "app");
    async function release(version: number, command: string): Promise<void> {
      app.write({
        Dockerfile: `FROM busybox\nCMD ${command}\n`,
        "compose.yaml": `services:
  db: {image: "db:${version}", pull_policy: never, stop_signal: SIGKILL, volumes: ["data:/data"]}
volumes: {data: }`,
      });
      await app.ok("build", "-q", "-t", `db:${version}`, ".");
    }
    const image = (): Promise<string> => app.ok("service", "ls", "--format", "{{.Image}}");
    await release(7, "mkdir -p /data/db; echo 7 > /data/db/format; sleep 1000");
    await app.ok("up", "-q", "--probation", "0s");
    await release(8, "chmod 700 /data/db; grep 8 /data/db/format");
    assert.match(await app.fails("up", "-q"), /Rolled back: app_db/);
    assert.equal(await image(), "db:7");
    await release(9, "echo 9 > /data/db/format; false");
    assert.match(await app.fails("up", "-q"), /may have converted the data in app_data. You can:/);
    assert.equal(await image(), "db:9");
    await app.ok("down");
  });
});
