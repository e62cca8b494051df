import assert from "node:assert/strict";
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

describe("a node whose lists are larger than a gRPC message", () => {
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
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("lists its containers, runs tasks after a restart of creeld, and removes them", async function () {
    this.timeout(900_000);
    const names = Array.from({ length: JOBS }, (_, i) => `job${i}`);
    for (const name of names) await createJob(name, LABELS);
    for (const name of names) await completed(name);
    assert.equal((await lines("ps -aq")).length, JOBS);

    await killProgram(fixture.lab, "node1", "creeld");
    await until("the manager leads", () => run("node ls"));
    await createJob("later", {});
    await completed("later");
    assert.deepEqual(await lines("node ls --format {{.Status}}"), ["Ready"]);

    await run(`service rm later ${names.join(" ")}`);
    await until("the containers are gone", async () => (await lines("ps -aq")).length === 0);
  });

  it("lists its volumes", async () => {
    const names = Array.from({ length: VOLUMES }, (_, i) => `volume${i}`);
    for (const Name of names)
      await fixture.lab.rest("node1").post("/volumes/create", { Name, Labels: LABELS });
    assert.deepEqual(await lines("volume ls -q -f name=volume74"), ["volume74"]);
    await run(`volume rm ${names.join(" ")}`);
  });
});
