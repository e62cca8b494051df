import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

describe("early health checks", () => {
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("show their output when a deployment times out", async () => {
    const app = new Project(fixture.lab, "slow").write({
      "compose.yaml": `services:
  web:
    image: busybox
    command: sleep 1000
    stop_signal: SIGKILL
    healthcheck: {test: "echo connecting; echo no database; false", interval: 1h}`,
    });
    assert.match(
      await app.fails("up", "-q", "--timeout", "30s"),
      /no progress .*health check has not passed yet: connecting no database/,
    );
    await app.ok("down");
  });

  it("do not take a database's temporary server for the real one", async () => {
    const app = new Project(fixture.lab, "init").write({
      Dockerfile: "FROM busybox\nEXPOSE 5432\nCMD sleep 3; touch /initialized; httpd -f -p 5432\n",
      "compose.yaml": `services:
  db:
    build: .
    stop_signal: SIGKILL
    healthcheck: {test: "ls /initialized > /seen; true", interval: 1h}`,
    });
    await app.ok("up", "-q", "--probation", "0s");
    assert.equal(await app.sh("db", "cat /seen"), "/initialized");
    await app.ok("down");
  });
});
