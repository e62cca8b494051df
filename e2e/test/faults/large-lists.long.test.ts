import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { whoamiImage } from "../../../tools/src/image.ts";
import { docker } from "../../src/clients/cli.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const JOBS = 80;
const VOLUMES = 75;
/** 0.96 MB. The node's assignments have 77 MB, and the engine's list of containers twice that. */
const LABELS = Object.fromEntries(Array.from({ length: 15 }, (_, i) => [`label${i}`, "x".repeat(64_000)]));

describe("a node whose lists are larger than a gRPC message", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 1 });
  const run = (line: string) => docker(fixture.lab, "node1").ok(...line.split(" "));
  const lines = async (line: string) => (await run(line)).split("\n").filter(Boolean);
  const createJob = (Name: string, Labels: Record<string, string>) =>
    fixture.lab.rest("node1").post("/services/create", {
      Name,
      Mode: { ReplicatedJob: {} },
      TaskTemplate: { ContainerSpec: { Image: "busybox", Command: ["true"], Labels } },
    });
  const completed = (name: string) =>
    until(`${name} has completed`, async () =>
      (await run(`service ps --format {{.CurrentState}} ${name}`)).startsWith("Complete"),
    );

  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage(), await whoamiImage()]);
  });

  it("lists its containers, runs tasks after a restart of creeld, and removes them", async () => {
    const names = Array.from({ length: JOBS }, (_, i) => `job${i}`);
    for (const name of names) await createJob(name, LABELS);
    for (const name of names) await completed(name);
    assert.equal((await lines("ps -aq")).length, JOBS);

    await killProgram(fixture.lab, "node1", "creeld");
    await until("the manager leads", () => run("node ls"), 300_000);
    await createJob("later", {});
    await completed("later");
    assert.deepEqual(await lines("node ls --format {{.Status}}"), ["Ready"]);

    await run(`service rm later ${names.join(" ")}`);
    await until("the containers are gone", async () => (await lines("ps -aq")).length === 0, 300_000);
  });

  it("reports 100 tasks whose errors quote a command of 100 KB, in one session", async () => {
    const log = () => readFileSync(join(fixture.lab.dir, "node1/creeld.log"), "utf8");
    const sessions = () => log().split("session with the manager ended").length;
    const before = sessions();
    const rest = fixture.lab.rest("node1");
    await rest.post("/services/create", {
      Name: "failing",
      Mode: { Replicated: { Replicas: 100 } },
      TaskTemplate: {
        ContainerSpec: { Image: "busybox", Command: [`missing${"x".repeat(100_000)}`] },
        RestartPolicy: { Condition: "none" },
      },
    });
    const errors = async () =>
      (await rest.get<{ Status: { Err?: string } }[]>("/tasks")).flatMap(({ Status }) => Status.Err ?? []);
    await until("all have failed", async () => (await errors()).length === 100, 300_000, 1_000);
    for (const error of await errors())
      assert.ok(error.includes("missingxxx") && error.length < 2_100, error);
    assert.equal(sessions(), before);
    await run("service rm failing");
  });

  it("serves 5,000 routes with 80 MB of rules, also while creeld restarts", async () => {
    const { lab } = fixture;
    const names = ["a", "b", "c", "d", "e"];
    for (const Name of names) {
      const Labels = {
        "creel.http.hosts": Array.from({ length: 1_000 }, (_, i) => `${Name}${i}.internal`).join(),
        "creel.http.port": "8080",
        "creel.http.https": "off",
        "creel.http.response-header.X-One": "x".repeat(8_000),
        "creel.http.response-header.X-Two": "x".repeat(8_000),
      };
      await lab
        .rest("node1")
        .post("/services/create", { Name, Labels, TaskTemplate: { ContainerSpec: { Image: "whoami" } } });
    }
    const status = (host: string) =>
      new Promise<number | undefined>((resolve, reject) => {
        const options = {
          host: lab.node("node1").address,
          headers: { host },
          maxHeaderSize: 65_536,
          agent: false,
        };
        get(options, (response) => resolve(response.resume().statusCode)).on("error", reject);
      });
    const allServe = async () =>
      (await Promise.all(names.map((name) => status(`${name}999.internal`)))).every((code) => code === 200);
    await until("all sites", allServe, 300_000, 500);

    await killProgram(lab, "node1", "creeld");
    await until("the manager leads", () => run("node ls"), 300_000);
    await run("service rm a");
    await until(
      "the new table",
      async () => {
        // no route may be missing while the table arrives
        assert.equal(await status("e999.internal"), 200);
        return (await status("a999.internal")) === 404;
      },
      300_000,
    );
    await run("service rm b c d e");
  });

  it("lists its volumes", async () => {
    const names = Array.from({ length: VOLUMES }, (_, i) => `volume${i}`);
    for (const Name of names)
      await fixture.lab.rest("node1").post("/volumes/create", { Name, Labels: LABELS });
    assert.deepEqual(await lines("volume ls -q -f name=volume74"), ["volume74"]);
    await run(`volume rm ${names.join(" ")}`);
  });
});
