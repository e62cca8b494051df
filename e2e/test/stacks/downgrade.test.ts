import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

describe("a new image that fails", () => {
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("from someone else is rolled back only if it has not written to its volume", async () => {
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

  it("returns after the rollback if the old one cannot start on its data", async () => {
    const app = new Project(fixture.lab, "migrated");
    const release = (command: string): Project =>
      app.write({
        Dockerfile: `FROM busybox\nCMD mkdir -p /www && ${command} && httpd -f -p 80 -h /www\n`,
        "compose.yaml": `services:
  web: {build: ., ports: ["8093:80"], restart: always, stop_signal: SIGKILL, volumes: ["data:/data"]}
volumes: {data: }`,
      });
    await release("test ! -e /data/v2 && echo 1 > /www/index.html").ok("up", "-q");
    const output = await release("touch /data/v2 && echo 2 > /www/version").fails("up", "-q");
    assert.match(output, /with 404[\s\S]*returned to the new version[\s\S]*migrated_web: new version, 1\/1/);
    const response = await fetch(`http://${fixture.lab.nodes[0]?.address}:8093/version`);
    assert.equal(await response.text(), "2\n");
    await app.ok("down");
  });

  it("only at a guessed path is deployed if it passes its own HEALTHCHECK", async () => {
    const app = new Project(fixture.lab, "guessed").write({
      "index.cgi": "#!/bin/sh\nprintf 'HTTP/1.0 500 Error\\r\\n\\r\\n'\n",
      Dockerfile: `FROM busybox
COPY --chmod=755 index.cgi /www/cgi-bin/
HEALTHCHECK --interval=1s CMD pidof httpd
CMD httpd -f -p 80 -h /www`,
      "compose.yaml": 'services: {web: {build: ., ports: ["8094:80"], stop_signal: SIGKILL}}',
    });
    const { code, stderr } = await app.run(["up", "-q", "--probation", "2s"]);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /WARNING: .*responds to GET \/ with 500.*creel\.check/);
    await app.ok("down");
  });
});
