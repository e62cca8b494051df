import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { creel, docker, type Result } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { killProgram, leader } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { ask, prepareSites } from "../../src/sites/sites.ts";
import { requireStatus, until } from "../../src/wait.ts";
import { BINDS, FURTHER, program, RELEASES, type Release, WITHOUT_LEADER } from "./release-table.ts";

const PAUSE_MS = 100;
/** More cases would starve the managers, which share the CPU with all tasks and clients. */
const AT_ONCE = 8;
const DATABASE_PORT = 5500;

type AccessLogEntry = { Path: string; Status: number; Cause?: string; Task?: string };
type Deployment = { Stack: string; Number: number; ProbationUntil?: string; EndedAt?: string };

describe("a release", () => {
  const fixture = useLab({ nodes: 3 });
  before(() => prepareSites(fixture.lab));
  const addresses = () => fixture.lab.nodes.map(({ address }) => address);

  function composeFile(
    { name, published, keys, others, replicas = 1, deploy, ...release }: Release,
    version: number,
  ): string {
    const port = (version === 2 && release.routePort) || 8000;
    const route = {
      "creel.http.hosts": `${name}.internal`,
      "creel.http.https": "off",
      "creel.http.port": `${port}`,
    };
    const environment = {
      VERSION: `v${version}`,
      ...(release.needsDatabase && { DATABASE: `${addresses()[0]}:${DATABASE_PORT}` }),
      ...(version === 2 && release.environment),
    };
    const reached = published
      ? { ports: [`${published}:8000`], deploy: { replicas } }
      : { deploy: { replicas, ...deploy, labels: route } };
    const volumes = [...BINDS, ...(release.hasVolume ? ["data:/data"] : [])];
    const web = program(environment, { ...reached, volumes, ...keys, ...(version === 2 && release.newKeys) });
    return JSON.stringify({
      services: { web, ...others?.(version) },
      volumes: { data: {} },
    });
  }

  /** Resolves with the version that served the request; rejects if none did. */
  async function visit({ name, published }: Release, count: number, path = "/page"): Promise<string> {
    const address = addresses()[count % 3]!;
    // the proxy never retries a POST, so half of the requests expose every failure
    const method = count % 2 === 0 ? "GET" : "POST";
    const { status, body } = published
      ? await fetch(`http://${address}:${published}${path}`, {
          method,
          headers: { connection: "close" },
        }).then(async (answer) => ({ status: answer.status, body: await answer.text() }))
      : await ask(address, `http://${name}.internal${path}`, { method });
    requireStatus(status, 200, `${method}: ${status} ${body}`);
    return body;
  }

  async function deployFirst(release: Release): Promise<Project> {
    const project = new Project(fixture.lab, release.name).write({ "compose.yaml": composeFile(release, 1) });
    await project.ok("up", "-q");
    await until(`every node serves ${release.name}`, () =>
      Promise.all([0, 1, 2].map((count) => visit(release, count))),
    );
    return project;
  }

  /** Deploys the second version under steady requests, and checks all that the row says. */
  async function deploySecond(release: Release, project: Project): Promise<void> {
    const failures: string[] = [];
    const visits: Promise<unknown>[] = [];
    const timer = setInterval(() => {
      const count = visits.length;
      visits.push(visit(release, count).catch((error) => failures.push(`${error}`)));
      // both versions fail at these
      if (release.needsDatabase) void visit(release, count, "/").catch(() => {});
    }, PAUSE_MS);
    let result: Result;
    try {
      project.write({ "compose.yaml": composeFile(release, 2) });
      result = await project.run(["up", "--verbose", "--probation", "20s", ...(release.options ?? [])]);
      await delay(10 * PAUSE_MS);
    } finally {
      clearInterval(timer);
      await Promise.all(visits);
    }
    const output = result.stdout + result.stderr;
    assert.equal(result.code, release.status, output);
    assert.match(output, release.says);
    if (/^Rolled back: .*_web/m.test(output))
      assert.match(result.stderr, /^ {2}\w+_web: previous version, (\d+)\/\1 replicas/m);
    assert.ok(
      failures.length <= release.failures,
      `${failures.length} of ${visits.length} requests failed: ${failures.slice(0, 3)}\n${output}`,
    );
    const versions = await Promise.all(Array.from({ length: 12 }, (_, count) => visit(release, count)));
    assert.deepEqual([...new Set(versions)], [release.status === 0 ? "v2" : "v1"]);
    if (process.env.CREEL_TEST_LOG)
      console.log(`${release.name}: ${failures.length} of ${visits.length} failed\n${output}`);
  }

  /** Runs cases side by side, as soon as the first of their tests begins. */
  function sideBySide(cases: Record<string, () => Promise<void>>): void {
    const running = new Map<string, Promise<void>>();
    before(async () => {
      const waiting = Object.entries(cases);
      const runEach = async () => {
        for (let next = waiting.shift(); next; next = waiting.shift()) {
          const [title, run] = next;
          running.set(title, run());
          await Promise.allSettled([running.get(title)]);
        }
      };
      await Promise.all(Array.from({ length: AT_ONCE }, runEach));
    });
    for (const title of Object.keys(cases)) it(title, () => running.get(title));
  }

  async function withoutDatabase(release: Release): Promise<void> {
    const services = { db: program({}, { ports: [`${DATABASE_PORT}:8000`] }) };
    const database = new Project(fixture.lab, "database").write({
      "compose.yaml": JSON.stringify({ services }),
    });
    await database.ok("up", "-q");
    const project = await deployFirst(release);
    await until("the site has its database", () => visit(release, 0, "/"));
    await database.ok("down");
    await deploySecond(release, project);
  }

  const site = (name: string, more: Partial<Release> = {}): Release => ({
    title: "",
    name,
    status: 0,
    says: /./,
    failures: 0,
    ...more,
  });

  describe("that", () => {
    sideBySide({
      ...Object.fromEntries(
        [...RELEASES, ...(process.env.CREEL_TEST_LONG ? FURTHER : [])].map((release) => [
          `${release.title} ${release.status === 0 ? "is deployed" : "rolls back"}`,
          async () =>
            release.needsDatabase
              ? withoutDatabase(release)
              : deploySecond(release, await deployFirst(release)),
        ]),
      ),
      "is the first of a site and answers only 500 fails, also after a change that does not fix it":
        async () => {
          const project = new Project(fixture.lab, "first");
          const write = (environment: Record<string, string>) =>
            project.write({ "compose.yaml": composeFile(site("first", { environment }), 2) });
          for (const EDIT of ["a", "a", "b", "a"])
            assert.match(
              await write({ FAULT: "errors", EDIT }).fails("up", "-q", "--probation", "3s"),
              /first_web\.1 responds to GET \/ with 500/,
            );
          await write({}).ok("up", "-q", "--probation", "3s");
        },
      "has no visitors is reported as tested only by Creel, and the proxy logs the causes of its own errors":
        async () => {
          const project = await deployFirst(site("quiet"));
          project.write({ "compose.yaml": composeFile(site("quiet"), 2) });
          assert.match(await project.ok("up"), /checked only by Creel's probes, because it had no traffic/);
          const task = await docker(fixture.lab).ok(
            "service",
            "ps",
            "-q",
            "--no-trunc",
            "-f",
            "desired-state=running",
            "quiet_web",
          );
          for (const address of addresses())
            assert.equal((await ask(address, "http://quiet.internal/hangup")).status, 502);
          await project.ok("service", "scale", "quiet_web=0");
          assert.equal((await ask(addresses()[0]!, "http://quiet.internal/")).status, 503);
          const errors = await until("the errors are logged", async () => {
            const lines = (await project.ok("route", "logs", "--json", "quiet.internal")).split("\n");
            const found = lines
              .map((line): AccessLogEntry => JSON.parse(line))
              .filter(({ Path, Status }) => Path !== "/page" && Status >= 500);
            return found.length === 4 && found;
          });
          assert.deepEqual(
            errors.map(({ Status, Cause, Task }) => [Status, Cause, Task]),
            [...addresses().map(() => [502, "unanswered", task]), [503, "no-task", undefined]],
          );
        },
      "cannot be reached is rolled back by docker service update": async () => {
        await deployFirst(site("swarm"));
        const options = [
          "--update-failure-action",
          "rollback",
          "--update-order",
          "start-first",
          "--env-add",
          "FAULT=loopback",
        ];
        const { stdout } = await docker(fixture.lab).run(["service", "update", ...options, "swarm_web"], {
          timeout: 300_000,
        });
        assert.match(
          stdout,
          /rolled back as a new task cannot be reached: it listens on port 8000 only at localhost/,
        );
        assert.equal(await visit(site("swarm"), 0), "v1");
      },
      "is the first and has a wrong route port fails before the timeout": async () => {
        const file = composeFile({ ...site("typo"), routePort: 3000 }, 2);
        const project = new Project(fixture.lab, "typo").write({ "compose.yaml": file });
        assert.match(
          await project.fails("up"),
          /cannot converge: typo_web\.\d cannot be reached: it listens on port 8000, but not on port 3000/,
        );
      },
      "only leads its route to a wrong port fails service update": async () => {
        const project = await deployFirst(site("label"));
        const update = ["service", "update", "--label-add", "creel.http.port=8001", "label_web"];
        for (const options of [["--update-failure-action", "rollback"], []]) {
          assert.match(
            await project.fails(...update, ...options),
            /rolled back[\s\S]*label_web\.1 cannot be reached: it listens on port 8000, but not on port 8001/,
          );
          await until("the site is back", () => visit(site("label"), 0));
        }
      },
      "cannot be reached does not converge with the defaults of docker service update": async () => {
        await deployFirst(site("paused"));
        const update = ["service", "update", "--env-add", "FAULT=loopback", "paused_web"];
        const { code, stdout, stderr } = await docker(fixture.lab).run(update, { timeout: 300_000 });
        assert.equal(code, 1, stdout);
        assert.doesNotMatch(stdout, /converged/);
        assert.match(
          stderr,
          /rolled back as a new task cannot be reached: it listens on port 8000 only at localhost/,
        );
        assert.equal(await until("the site is back", () => visit(site("paused"), 0)), "v1");
      },
      "cannot be reached pauses service update if it has data, until the user rolls back": async () => {
        const project = await deployFirst(site("sole", { hasVolume: true }));
        assert.match(
          await project.fails("service", "update", "--env-add", "FAULT=loopback", "sole_web"),
          /paused[\s\S]*listens on port 8000 only at localhost/,
        );
        await project.ok("service", "rollback", "sole_web");
        assert.equal(await until("the site is back", () => visit(site("sole"), 0)), "v1");
      },
    });
  });

  it("keeps its probation through the loss of the leader", async () => {
    const { lab } = fixture;
    const lost = await until("a leader", () => leader(lab, "node1"));
    const via = lost === "node1" ? "node2" : "node1";
    const projects = await Promise.all(WITHOUT_LEADER.map(deployFirst));
    for (const project of projects) project.node = via;
    const loseLeader = async () => {
      await until(
        "both are on probation",
        async () => {
          const all = await lab.rest(via).get<Deployment[]>("/creel/deployments");
          return WITHOUT_LEADER.every(({ name }) =>
            all.some(
              ({ Stack, Number: number, ProbationUntil, EndedAt }) =>
                Stack === name && number === 2 && (ProbationUntil ?? EndedAt),
            ),
          );
        },
        120_000,
      );
      await killProgram(lab, lost, "creeld");
      await until("a leader", () => creel(lab, via).ok("node", "update", "--label-add", "led=yes", via));
    };
    await Promise.all([
      loseLeader(),
      ...WITHOUT_LEADER.map((release, i) => deploySecond(release, projects[i]!)),
    ]);
  });
});
