import assert from "node:assert/strict";
import { root } from "../../tools/src/root.ts";
import { Project } from "../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { install, useRelease } from "./releases.ts";

const SERVER = "command: busybox httpd -f, stop_signal: SIGKILL";
const compose = (more = ""): string => `services:
  web:
    {build: ., ${SERVER}, environment: [DB_ADDRESS=db], depends_on: {migrate: {condition: service_completed_successfully}},
     labels: {creel.http.hosts: shop.internal, creel.http.port: "80", creel.http.https: "off"}}
  single: {build: ., ${SERVER}, ports: ["8081:80"], labels: {creel.drain: stop-first}}
  db: {image: busybox, ${SERVER}, volumes: ["data:/data", /anonymous], labels: {creel.volumes: anywhere}}
  typos: {image: busybox, ${SERVER}, privileged: true, labels: {creel.shedule: daily, creel.drain: stop_first}}
  members: {image: busybox, ${SERVER}, labels: {creel.members: "true"}}
  migrate: {image: busybox, command: "true"}
  seed: {image: busybox, command: "true", restart: "no"}
  yearly: {image: busybox, command: "true", labels: {creel.schedule: "0 3 29 2 *"}}
  ${more}
volumes: {data: {}}`;

describe("service policies during an upgrade from 0.5.0", function () {
  const previous = useRelease("a8cea428");
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 2, managers: 2, installation: previous });

  it("restart no task, and turn no data into a cache", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const shop = new Project(lab, "shop").write({
      "compose.yaml": compose(),
      Dockerfile: "FROM busybox\nENV BUILT=1",
    });
    const up = (client: string): Promise<string> => {
      shop.installation = client;
      return shop.ok("up", "--probation", "0s");
    };
    const tasks = async () =>
      (await shop.ok("stack", "ps", "--format", "{{.Name}} {{.ID}} {{.DesiredState}}", "shop"))
        .split("\n")
        .sort();
    await up(previous);
    const before = await tasks();
    assert.equal(before.length, 7);
    shop.installation = root;
    assert.match(await shop.fails("up", "--strict"), /needs Creel 0.6.0/);
    assert.match(await shop.ok("service", "inspect", "--pretty", "shop_db"), /Name: shop_db/);

    for (const node of ["node1", "node2"]) {
      await install(lab, node, root, "creeld");
      assert.deepEqual(await tasks(), before);
      await up(previous);
      assert.match(
        await up(root),
        /shop_db: the label creel.volumes has no effect.*did you mean creel.schedule/s,
      );
      assert.deepEqual(await tasks(), before);

      shop.write({ "role.yaml": compose(`queue: {image: busybox, labels: {creel.role: worker}}`) });
      const { stderr } = await shop.run(["up", "--dry-run", "-f", "role.yaml"]);
      assert.equal(/creel.role.*node2/.test(stderr), node === "node1", stderr);
    }
    assert.match(await up(root), /Nothing to change/);
    assert.match(await shop.ok("service", "inspect", "--pretty", "shop_db"), /data: volume shop_data/);
    assert.match(await shop.ok("status"), /shop_typos: privileged is ignored/);
  });
});
