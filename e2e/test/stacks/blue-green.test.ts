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

  it("gives a canary its share until it is promoted, and rolls the next one back", async () => {
    const { project, release, get } = await firstRelease("canary");
    const serves = (answer: string) =>
      until(`visitors get ${answer}`, async () => (await get("/")) === answer);
    const json = async (...args: string[]) => JSON.parse((await project.run([...args, "--json"])).stdout);
    const UP = ["up", "--probation=0s", "--canary"];
    assert.match(await release("v2").ok(...UP, "10%", "--dry-run"), /^Canary:\n +canary_web sends 10% /m);
    const output = await project.ok(...UP, "0%");
    assert.match(output, /Deployment 2 of stack canary is not complete.*stack promote canary$/ms);
    assert.doesNotMatch(output, /is complete|live at|deployed/);
    assert.equal(await get("/"), "200 v1");
    assert.match(output, /^Link to the new version: http:\/\/canary\.internal\S+$/m);
    assert.match((await project.run(["service", "ls", "--filter=name=canary_web"])).stdout, / (\d+)\/\1 /);
    const { stdout } = await project.run(["status"]);
    assert.doesNotMatch(stdout, /canary(_web)? is in progress/);
    assert.match(stdout, /deployment 2, gets 0% of the visitors.*canary_web +old .*canary_web +new /s);

    assert.partialDeepStrictEqual(await json("stack", "promote", "--to", "100%"), {
      Result: "canary",
      Canary: { ServedPercent: 100 },
    });
    await serves("200 v2");
    assert.match(await project.fails("stack", "promote", "--deployment=1"), /is deployment 2, not 1/);
    assert.partialDeepStrictEqual(await json("stack", "promote"), { Result: "deployed", Deployment: 2 });
    assert.match(await project.fails("stack", "promote"), /has no canary/);
    assert.match(await project.ok("stack", "promote", "--deployment=2"), /already promoted/);

    await release("v3").ok(...UP, "100%");
    await serves("200 v3");
    assert.match(await project.ok("stack", "history"), /^3 +canary .*^2 +completed .*canary_web +new /ms);
    const services = { tool: program({}, { depends_on: ["missing"] }), missing: program({}) };
    project.write({ "tool.yaml": JSON.stringify({ services }) });
    assert.match(
      await project.fails("stack", "run", "-f", "tool.yaml", "tool"),
      /replace the stack's canary/,
    );
    assert.partialDeepStrictEqual(await json(...UP, "50%"), { Deployment: 3, Canary: { ServedPercent: 50 } });
    const again = await release("v4").ok(...UP, "100%");
    assert.match(again, /^Updating service canary_web.*^Replacing the canary of deployment 3/ms);
    assert.doesNotMatch(again, /Nothing to change/);
    await serves("200 v4");
    assert.match(
      await project.ok("stack", "rollback"),
      /Rolling back the canary of stack canary, deployment 4/,
    );
    await serves("200 v2");
    assert.match(await project.fails("stack", "promote", "--deployment=4"), /it was cancelled/);

    const audit = async () => (await project.run(["audit"])).stdout;
    await until("the audit log has the canary", async () =>
      (await audit()).includes("deployment 2, canary at 0%"),
    );
    assert.ok(!(await audit()).includes(/creel-canary=(\S+)/.exec(output)![1]!));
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
