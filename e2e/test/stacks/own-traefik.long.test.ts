import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { traefikImage } from "../../src/images/traefik-image.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const compose = (release: string): string => `
services:
  traefik:
    image: traefik:3
    command: [--providers.swarm.exposedByDefault=false, --global.checkNewVersion=false, "--entryPoints.web.address=:80"]
    ports: ["8080:80"]
    use_api_socket: true
  web:
    image: busybox
    init: true
    command: sh -c 'echo -n $$RELEASE > /index.html; exec busybox httpd -f -p 8000 -h /'
    environment: { RELEASE: ${release} }
    deploy:
      labels:
        traefik.enable: "true"
        traefik.http.routers.web.rule: PathPrefix(\`/\`)
        traefik.http.services.web.loadbalancer.server.port: "8000"
`;

describe("a service behind the user's own Traefik", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 1 });

  it("loses no request in a deployment or a start-first update", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage(), await traefikImage()]);
    const project = new Project(lab, "shop");
    await project.ok("swarm", "update", "--host-access=true");
    const visit = (): Promise<string> =>
      fetch(`http://${lab.node("node1").address}:8080/`, { signal: AbortSignal.timeout(10_000) }).then(
        (reply) => reply.text(),
        String,
      );
    await project.write({ "compose.yaml": compose("v1") }).ok("up");
    await until("Traefik finds the service", async () => (await visit()) === "v1");

    const seen = new Set<string>();
    let isOver = false;
    const visiting = (async () => {
      for (; !isOver; await delay(100)) seen.add(await visit());
    })();
    try {
      await project.write({ "compose.yaml": compose("v2") }).ok("up");
      assert.equal(await visit(), "v2");
      await project.ok("service", "update", "--update-order=start-first", "--env-add=RELEASE=v3", "shop_web");
      assert.equal(await visit(), "v3");
    } finally {
      isOver = true;
      await visiting;
    }
    assert.deepEqual([...seen], ["v1", "v2", "v3"]);
  });
});
