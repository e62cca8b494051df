import assert from "node:assert/strict";
import { ComposeServer, PROJECTS, SITES, siteFile } from "../../src/apps/compose-server.ts";
import { killProgram, note } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const UP = ["up", "--from-docker", "--with-connected"];
const DOWN = ["down", "--to-docker", "--with-connected"];

describe("a server with Traefik, three sites and a shared PostgreSQL, under load", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let server: ComposeServer;
  before(async () => {
    takeOffline(fixture.lab);
    server = new ComposeServer(fixture.lab);
    await server.start();
  });
  after(() => server.stopVisitors());
  afterEach(() => {
    for (const site of SITES) server.projects[site].write({ "compose.yaml": siteFile(site) });
  });

  async function assertServedBy(engine: "docker" | "creel"): Promise<void> {
    await server.assertNoWriteLost();
    const docker = (await server.dockerd.ok("ps", "-q")).match(/\w+/g)?.length ?? 0;
    const creel = (await fixture.lab.rest("node1").get<unknown[]>("/services")).length;
    assert.deepEqual({ docker, creel }, { docker: 0, creel: 0, [engine]: PROJECTS.length });
  }

  it("moves to Creel and back with one command each, and loses no write", async () => {
    const { shop, wiki, proxy } = server.projects;
    note(`down for ${await server.downtime(async () => note(await shop.ok(...UP)))} s`);
    await assertServedBy("creel");
    const last = server.writes.wiki.at(-1)?.id;
    assert.equal(await shop.sh("web", `grep -x ${last} /uploads/rows`), last);

    await proxy.ok("up", "--force-recreate");
    await wiki.ok("up", "--force-recreate");
    await assertServedBy("creel");

    assert.match(await wiki.fails("down", "--to-docker", "--yes"), /add --with-connected/);
    note(`down for ${await server.downtime(async () => note(await wiki.ok(...DOWN)))} s`);
    await assertServedBy("docker");
  });

  it("stops no other project for --yes, and rolls back a site that breaks without them", async () => {
    const { blog } = server.projects;
    const started = (): Promise<string> =>
      server.dockerd.ok("inspect", "-f", "{{.State.StartedAt}}", "proxy-traefik-1", "data-db-1");
    const before = await started();
    assert.match(
      await blog.fails("up", "--from-docker", "--yes"),
      /proxy shares the network web.*--with-connected/s,
    );
    assert.match(
      await blog.fails("up", "--from-docker", "--accept-risks"),
      /fail on Creel: https:\/\/blog.internal\/ \(404\)/,
    );
    assert.equal(await started(), before);
    await assertServedBy("docker");
  });

  it("rolls all projects back if one site fails, even if creeld is killed", async () => {
    const { lab } = fixture;
    const shop = server.projects.shop.write({
      "compose.yaml": siteFile("shop", { "traefik.enable": "false" }),
    });
    const [id = ""] = /from-docker-\d+/.exec(await shop.ok(...UP, "--accept-risks", "--detach")) ?? [];
    const step = async (): Promise<string> =>
      (await lab.rest("node1").get<{ Step: string }>(`/creel/procedures/${id}`)).Step;
    await until("the sites are checked", async () => (await step()) === "sites", 600_000);
    await killProgram(lab, "node1", "creeld");
    await until("creeld responds", step);
    assert.match(
      await shop.fails("operation", "wait", id),
      /written in the meantime.*shop.internal\/ \(404\)/s,
    );
    await assertServedBy("docker");
  });

  it("replaces Traefik with routes without an untrusted certificate, and can still go back", async () => {
    const { proxy, shop } = server.projects;
    await proxy.ok(...UP);
    await assertServedBy("creel");
    server.errors.clear();
    for (const site of SITES) {
      const routes = { "creel.http.hosts": `${site}.internal`, "creel.http.port": "8000" };
      note(await server.projects[site].write({ "compose.yaml": siteFile(site, routes) }).ok("up"));
    }
    note(await shop.ok("route", "ls"));
    note(`down for ${await server.downtime(() => proxy.ok("down", "--yes"))} s`);
    assert.doesNotMatch([...server.errors].join(), /CERT|SIGNATURE/);
    await shop.ok(...DOWN);
    await assertServedBy("docker");
  });
});
