import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useSharedCluster } from "../../src/lab/shared-lab.ts";
import { until } from "../../src/wait.ts";

describe("a failed deployment that lowers a database's reservation", () => {
  const fixture = useSharedCluster();

  it("rolls back into its old room, although another service waits for it", async () => {
    const { lab } = fixture;
    const cli = creel(lab);
    await loadTestImages(lab);
    const { MemTotal } = await lab.rest("node1").get<{ MemTotal: number }>("/info");
    const share = (percent: number) => `${Math.floor((MemTotal * percent) / 100 / 2 ** 20)}M`;
    const file = join(lab.dir, "compose.json");
    const write = (percent: number, more = {}) => {
      const deploy = { resources: { reservations: { memory: share(percent) } } };
      const db = { image: "whoami", volumes: ["data:/data"], deploy, ...more };
      writeFileSync(file, JSON.stringify({ name: "shop", services: { db }, volumes: { data: {} } }));
    };
    write(70);
    await cli.ok("up", "-f", file);
    await cli.ok("service", "create", "-d", "--name", "waiting", "--reserve-memory", share(60), "whoami");
    write(30, { entrypoint: ["/missing"] });
    assert.match((await cli.fails("up", "-f", file)).stderr, /\/missing/);
    const replicas = () => cli.ok("service", "ls", "--format", "{{.Name}} {{.Replicas}}");
    await until("one of them runs", async () => (await replicas()).includes("1/1"));
    assert.equal(await replicas(), "shop_db 1/1\nwaiting 0/1");
  });
});
