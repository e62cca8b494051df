import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { MigratedSite } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ListedContainer } from "../src/docker/client.ts";
import { connectedProjects } from "../src/docker/connections.ts";
import { announcedHosts, probeMigratedSites } from "../src/docker/sites.ts";

function container(
  project: string,
  networks: string[],
  volumes: string[] = [],
  State = "running",
): ListedContainer {
  return {
    ...{ Id: project, Names: [], State, Created: 0, Ports: [] },
    Labels: { "com.docker.compose.project": project, "com.docker.compose.oneoff": "False" },
    Mounts: volumes.map((Name) => ({ Type: "volume", Name, Source: "", Destination: "/data", RW: true })),
    NetworkSettings: { Networks: Object.fromEntries(networks.map((name) => [name, {}])) },
  };
}

describe("the projects of a Docker server", () => {
  it("are connected by networks and volumes, but not by the default bridge or through stopped projects", () => {
    const all = [
      container("backup", [], ["files"]),
      container("shop", ["web", "bridge"]),
      container("blog", ["web"], ["files"]),
      container("old", ["web", "mail"], [], "exited"),
      container("mailer", ["mail", "bridge"]),
    ];
    assert.deepEqual(connectedProjects(all, "shop"), [
      { project: "backup", reason: "shares the volume files with blog" },
      { project: "blog", reason: "shares the network web with shop" },
    ]);
  });

  it("name their sites in labels and variables", () => {
    const labels = {
      "traefik.http.routers.a.rule": "(Host(`a.test`) || Host(`b.test`, `c.test`)) && PathPrefix(`/api`)",
      "traefik.http.routers.b.rule": "HostRegexp(`.+`) || Host(`d.test`) && !PathPrefix(`/admin`)",
      "traefik.tcp.routers.c.rule": "HostSNI(`db.test`)",
      "traefik.frontend.rule": "Host:e.test;Method:GET",
      caddy_1: "http://f.test",
    };
    assert.equal(
      announcedHosts(labels, ["VIRTUAL_HOST=g.test,h.test", "HOST=db"]).join(" "),
      "a.test/api b.test/api c.test/api d.test e.test f.test g.test h.test",
    );
  });

  it("serve a site unless it fails or the proxy does not know it", async () => {
    await using server = createServer(({ headers }, response) => {
      const [status, type] = (headers.host ?? "").split(".");
      if (type === "reset") response.destroy();
      else response.writeHead(Number(status), { "content-type": `text/${type}` }).end();
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const { address, port } = server.address() as AddressInfo;
    const hosts = ["200.plain", "401.plain", "404.html", "404.plain", "502.html", "200.reset"];
    const sites = hosts.map((host) =>
      MigratedSite.fromPartial({ url: `http://${host}/`, host, address, port }),
    );
    const visited = await probeMigratedSites(sites, new AbortController().signal);
    assert.deepEqual(
      visited.filter(({ served }) => served).map(({ host }) => host),
      hosts.slice(0, 3),
    );
  });
});
