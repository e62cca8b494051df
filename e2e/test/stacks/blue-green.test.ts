import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { ask, everywhere, prepareSites } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";
import { program } from "./release-table.ts";

describe("a blue-green deployment", () => {
  const fixture = useLab({ nodes: 2 });
  before(() => prepareSites(fixture.lab));

  async function firstRelease(name: string, more: Record<string, string> = {}) {
    const project = new Project(fixture.lab, name);
    const labels = {
      "creel.http.hosts": `${name}.internal`,
      "creel.http.https": "off",
      "creel.http.port": "8000",
      ...more,
    };
    const release = (VERSION: string, FAULT = ""): Project => {
      const web = program(
        { VERSION, FAULT },
        { entrypoint: ["/node", "/creel/e2e/src/sites/assets.ts"], deploy: { labels } },
      );
      return project.write({ "compose.yaml": JSON.stringify({ services: { web } }) });
    };
    /** The distinct "STATUS VERSION" of three requests through each node. */
    const get = async (path: string, method = "GET"): Promise<string> => {
      const requests = fixture.lab.nodes.flatMap(({ address }) =>
        [1, 2, 3].map(() => ask(address, `http://${name}.internal${path}`, { method })),
      );
      return [
        ...new Set(
          (await Promise.all(requests)).map(({ status, headers }) => `${status} ${headers.version}`),
        ),
      ].join();
    };
    await release("v1").ok("up", "-q", "--probation", "0s");
    await everywhere(fixture.lab, `http://${name}.internal/`, 200);
    return { project, release, get };
  }

  it("sends all requests to the new version, and those that it does not find to the old one [main]", async () => {
    const { project, release, get } = await firstRelease("switch");
    await release("v2").ok("up", "-d", "--probation", "1h");
    await until("the new version serves", async () => (await get("/")) === "200 v2");
    assert.equal(await get("/", "POST"), "200 v2");
    assert.equal(await get("/app-v2.js"), "200 v2");
    for (const path of ["/app-v1.js", "/spa/app-v1.js", "/news-v1"])
      assert.equal(await get(path), "200 v1", path);
    assert.equal(await get("/app-v1.js", "HEAD"), "200 v1");
    assert.equal(await get("/news-v1", "POST"), "404 v2");
    assert.equal(await get("/nothing"), "404 v2");
    assert.match((await project.run(["stack", "cancel", "switch"])).stderr, /^Rolled back: switch_web$/m);
    assert.equal(await get("/"), "200 v1");
  });

  it("rejects a release without its assets, and keeps old assets on request", async () => {
    const { release, get } = await firstRelease("keep", { "creel.keep-old": "1h" });
    assert.match(await release("v1", "no-assets").fails("up", "-q"), /cannot load \/app-v1\.js/);
    await release("v2").ok("up", "-q");
    await until("the removed page is gone", async () => (await get("/news-v1")) === "404 v2");
    assert.deepEqual([await get("/"), await get("/app-v1.js")], ["200 v2", "200 v1"]);
  });

  it("warns of a removed page that visitors request [long]", async () => {
    const { release, get } = await firstRelease("gone");
    const [output] = await Promise.all([
      release("v2").ok("up", "--probation", "15s"),
      until("the page is gone", async () => (await get("/news-v1")) === "404 v2", 300_000),
    ]);
    assert.match(output, /gone_web now returns 404 for \/news-v1/);
  });
});
