import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { ask } from "../../src/sites/sites.ts";
import { eventually } from "../../src/wait.ts";

const HOST = "shop.internal";
const serve = (page: string) => ({
  image: "busybox",
  command: ["sh", "-c", `echo ${page} >/tmp/index.html; exec busybox httpd -f -p 80 -h /tmp`],
  stop_signal: "SIGKILL",
});
const services = {
  db: serve("up"),
  web: {
    ...serve("$$SLOT"),
    environment: { SLOT: "{{.Task.Slot}}" },
    ports: ["8080:80"],
    labels: { "creel.http.hosts": HOST, "creel.http.https": "off", "creel.http.port": "80" },
    depends_on: ["db"],
    healthcheck: {
      test: "test ! -e /dev/shm/hung && busybox wget -qO- http://db/",
      interval: "1s",
      retries: 3,
    },
    deploy: { replicas: 3 },
  },
};

describe("unhealthy replicas in a stack of creel up", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let shop: Project;
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    shop = new Project(fixture.lab, "shop").write({ "compose.yaml": JSON.stringify({ services }) });
    await shop.ok("up");
  });

  const tasks = async () => (await shop.ok("service", "ps", "-q", "shop_web")).split("\n").sort();
  const says = (pattern: RegExp, ...command: string[]) =>
    eventually(
      `${command.join(" ")} says ${pattern}`,
      async () => assert.match((await shop.run(command)).stdout, pattern),
      180_000,
    );

  /** Checks which replicas answer through the proxy, the published port, the virtual address and DNS. */
  async function assertServing(slots: string[]): Promise<void> {
    const { address } = fixture.lab.nodes[0] ?? assert.fail();
    const distinct = (answers: string[]) => [...new Set(answers.map((each) => each.trim()))].sort();
    const [routed, published]: [string[], string[]] = [[], []];
    for (let i = 0; i < 12; i++) {
      for (const node of fixture.lab.nodes) routed.push((await ask(node.address, `http://${HOST}/`)).body);
      published.push(
        await (await fetch(`http://${address}:8080/`, { headers: { connection: "close" } })).text(),
      );
    }
    const internal = await shop.sh("db", "for i in 1 2 3 4 5 6; do busybox wget -qO- http://web/; done");
    assert.deepEqual([routed, published, internal.split("\n")].map(distinct), [slots, slots, slots]);
    const records = (await shop.sh("db", "busybox nslookup -type=a tasks.web.")).match(/^Name:/gm);
    assert.equal(records?.length, slots.length);
  }

  it("keep serving while their database is away", async () => {
    const before = await tasks();
    // ends by itself, so that a slow machine does not prolong the outage
    const outage = shop.sh(
      "db",
      "busybox mv /tmp/index.html /page; sleep 45; busybox mv /page /tmp/index.html",
    );
    await says(/0 of 3 tasks running, 3 unhealthy.*stays in rotation/s, "why", "shop_web");
    await Promise.all([
      says(/3 unhealthy/, "status"),
      says(/Running .*"unhealthy container/, "service", "ps", "shop_web"),
      says(/ 0\/3 /, "service", "ls"),
      assertServing(["1", "2", "3"]),
    ]);
    await outage;
    await says(/3 of 3 tasks running/, "why", "shop_web");
    await delay(20_000);
    assert.deepEqual(await tasks(), before);
  });

  it("leave rotation while a healthy one serves, and are restarted", async () => {
    await shop.ok("exec", "shop_web.2", "touch", "/dev/shm/hung");
    await says(/1 unhealthy.*out of rotation/s, "why", "shop_web");
    await eventually("the others serve", () => assertServing(["1", "3"]));
    await says(/3 of 3 tasks running.*restarted 1 time: exit \d+, unhealthy container/s, "why", "shop_web");
    await eventually("all serve", () => assertServing(["1", "2", "3"]));
  });
});
