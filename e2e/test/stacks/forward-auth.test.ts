import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { everywhere } from "../../src/sites/sites.ts";

/** `auth` responds to its URL with `status`, on port 80. Its image exposes no port. */
const compose = (status: number, url: string): Record<string, string> => ({
  "compose.yaml": `services:
  auth:
    image: busybox
    stop_signal: SIGKILL
    command:
      - sh
      - -c
      - |
        mkdir -p /www/cgi-bin
        busybox printf '#!/bin/sh\\necho "Status: ${status} Any"; echo' > /www/cgi-bin/verify
        busybox chmod +x /www/cgi-bin/verify
        exec busybox httpd -f -h /www
  web:
    image: busybox
    stop_signal: SIGKILL
    command: sh -c 'echo hello > /index.html; exec busybox httpd -f -p 8080'
    deploy:
      labels:
        creel.http.hosts: shop.internal
        creel.http.port: "8080"
        creel.http.https: "off"
        creel.http.forward-auth: ${url}/cgi-bin/verify`,
});

describe("a stack with forward authentication", () => {
  const fixture = useLab({ nodes: 1 });
  const admits = () => everywhere(fixture.lab, "http://shop.internal/", 200);
  let app: Project;
  before("deploys it with a URL that has no port", async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    app = new Project(fixture.lab, "shop").write(compose(200, "http://auth"));
    await app.ok("up", "-q", "--probation", "0s");
    await admits();
  });

  for (const [title, files, says] of [
    ["the auth service returns 500", compose(500, "http://auth"), /forward-auth URL \S+ returns 500/],
    ["its URL has a wrong port", compose(200, "http://auth:81"), /listens on port 80, but not on port 81/],
  ] as const)
    it(`is rolled back if ${title}`, async () => {
      const { code, stdout, stderr } = await app.write(files).run(["up"]);
      assert.equal(code, 1, stdout + stderr);
      assert.match(stdout + stderr, says);
      await admits();
    });

  it("is deployed if the auth service now denies anonymous visitors", async () => {
    await app.write(compose(401, "http://auth:80")).ok("up", "--probation", "3s");
    await everywhere(fixture.lab, "http://shop.internal/", 401);
  });
});
