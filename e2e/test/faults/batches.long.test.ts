import assert from "node:assert/strict";
import { docker } from "../../src/clients/cli.ts";
import { killProgram, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { replicasAnswer } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { DEADLINE_MS, eventually, until } from "../../src/wait.ts";

const REPLICAS = 24;
const PORT = 8080;
const POLL_MS = 5;

describe("a batch of starting tasks", () => {
  const fixture = useLab({ nodes: 1 });
  const containers = (all: boolean) =>
    fixture.lab.rest("node1").get<unknown[]>(`/containers/json?all=${all}`);
  before(async () => {
    await loadTestImages(fixture.lab);
    await docker(fixture.lab).ok("network", "create", "-d", "overlay", "app");
  });

  for (const program of ["creeld", "engine"] as const)
    it(`runs each replica once and leaves nothing behind if ${program} is killed in its middle`, async () => {
      const { lab } = fixture;
      const options = [`--replicas=${REPLICAS}`, "--network=app", `-p${PORT}:8080`, "--restart-delay=0s"];
      await docker(lab).ok("service", "create", "-d", "--name=web", ...options, "whoami");
      await until(
        "the first container",
        async () => (await containers(true)).length > 0,
        DEADLINE_MS,
        POLL_MS,
      );
      await killProgram(lab, "node1", program);

      const counts = async () => [
        (await runningTasks(lab, "node1")).length,
        (await containers(false)).length,
      ];
      await eventually("all run", async () => assert.deepEqual(await counts(), [REPLICAS, REPLICAS]));
      await replicasAnswer(lab, PORT, REPLICAS);
      await removeServices(lab);
      await until("no container is left", async () => (await containers(true)).length === 0);
      await audit(lab);
    });
});
