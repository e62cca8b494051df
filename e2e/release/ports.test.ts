import assert from "node:assert/strict";
import { root } from "../../tools/src/root.ts";
import { Project } from "../src/clients/project.ts";
import { loadTestImages } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { until } from "../src/wait.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

const COMPOSE = `services:
  web:
    image: whoami
    container_name: the-web
    ports:
      - "\${ADDRESS:-}8080:8080"
      - {published: 8081, target: 8080, mode: host}
      - {published: 8082, target: 8080, mode: host, host_ip: 0.0.0.0}`;

describe("published ports during an upgrade from 0.5.0", function () {
  const previous = useRelease(RELEASES["0.5.0"]);
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1, managers: 1, installation: previous });

  it("stay closed on IPv6 until the user opens them, and restart no task", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadTestImages(lab);
    const succeeds = (line: string) => lab.exec("node1", ["sh", "-ec", line]).code === 0;
    assert.ok(
      succeeds(
        "echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip address add fd77::1/64 dev eth0 nodad",
      ),
    );
    const openOn = (host: string) =>
      [8080, 8081, 8082, 8083].filter((port) => succeeds(`curl -gfsm5 http://${host}:${port}/`));
    const shop = new Project(lab, "shop").write({ "compose.yaml": COMPOSE });
    const run = (line: string) => shop.ok(...line.split(" "));
    const assertOnlyIpv4 = async () => {
      await until("all ports answer", async () => openOn("127.0.0.1").length === 4);
      assert.deepEqual(openOn("[fd77::1]"), []);
    };
    shop.installation = previous;
    await run("up --probation 0s");
    await run("container run -d --name single -p 8083:8080 whoami");
    const before = await run("container ls -q");

    await install(lab, "node1", root, "creeld", "engine");
    shop.installation = root;
    await run("up --probation 0s");
    assert.equal(await run("container ls -q"), before);
    assert.match(await run("container top the-web"), /whoami/);
    await assertOnlyIpv4();

    await run("up --probation 0s --force-recreate");
    await run("container restart -t 0 single");
    await assertOnlyIpv4();

    shop.write({ ".env": "ADDRESS=[::]:" });
    await run("up --probation 0s");
    await until("only that port opens", async () => openOn("[fd77::1]").join() === "8080");
  });
});
