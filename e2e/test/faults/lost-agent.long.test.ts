import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { ids, nodeState, runningTasks, Traffic } from "../../src/faults/faults.ts";
import { dropPackets, type Repair, suspend } from "../../src/faults/partial-faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 120_000;
const placement = (constraint: string) => ({ constraints: [constraint] });
const services = {
  site: {
    image: "whoami",
    ports: ["8080:8080"],
    volumes: ["data:/data"],
    networks: ["default", "private"],
    deploy: {
      placement: placement("node.labels.spare != true"),
      labels: {
        "creel.http.hosts": "*",
        "creel.http.port": "8080",
        "creel.http.https": "off",
        "creel.standby": "10s",
      },
    },
  },
  // forwards each connection to site
  front: {
    image: "busybox",
    init: true,
    command: "busybox nc -ll -p 8080 -e busybox nc site 8080",
    ports: ["8082:8080"],
    depends_on: ["site"],
    // at first only node2 has tasks on this network, so it has no tunnel to node1
    networks: ["private"],
    deploy: { placement: placement("node.labels.spare != true") },
  },
  api: { image: "whoami", ports: ["8081:8080"], deploy: { placement: placement("node.hostname == node1") } },
  client: {
    image: "busybox",
    init: true,
    command: "sleep 9999",
    deploy: { placement: placement("node.hostname == node1") },
  },
};

describe("a node that is marked down while its containers run", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 2, managers: 1, disk: { kind: "ext4", megabytes: 3_000 } });
  let project: Project;
  const run = (line: string) => project.ok(...line.split(" "));
  const node2Is = (state: string) => nodeState(fixture.lab, "node1", "node2", state, WAIT_MS);
  const statusSays = (text: RegExp) =>
    until(`${text}`, async () => text.test((await project.run(["status"])).stdout), 45_000, 1_000);

  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
    const compose = JSON.stringify({
      services,
      volumes: { data: {} },
      networks: { private: { driver_opts: { encrypted: "true" } } },
    });
    project = new Project(fixture.lab, "shop").write({ "compose.yaml": compose });
    await run("node update --label-add=spare=true node1");
    await run("up -q");
    await run("node update --label-rm=spare node1");
  });

  /** Runs `work` during a fault of node2. No request to these ports of either node may fail. */
  async function losesNoRequest(ports: number[], fault: () => Repair, work: () => Promise<unknown>) {
    const traffic = ports.map((port) => new Traffic([...fixture.lab.nodes], port, 50));
    const repair = fault();
    try {
      await work().finally(repair);
      await node2Is("ready");
      await sleep(5_000);
    } finally {
      await Promise.all(traffic.map((each) => each.stop()));
      assert.deepEqual(
        traffic.flatMap(({ failures }) => failures.slice(0, 2)),
        [],
      );
    }
  }

  const faults = {
    "creeld hangs": () => suspend(fixture.lab, "node2", "creeld"),
    "its cluster port is blocked": () =>
      dropPackets(fixture.lab, "node2", "tcp dport 2377", "tcp sport 2377"),
  };
  for (const [what, fault] of Object.entries(faults))
    it(`keeps serving a site's only task, and a service that depends on it, if ${what}`, async () => {
      const tasks = async () => ids(await runningTasks(fixture.lab, "node1", "shop_site"));
      const before = await tasks();
      await losesNoRequest([80, 8080, 8082], fault, async () => {
        await node2Is("down");
        await statusSays(/node2 still responds to pings, so traffic for shop_site/);
        await run("restart client");
        // node2 has not got the addresses of these tasks from the leader
        for (const service of ["front", "client"])
          assert.match(await project.sh(service, "wget -qO- http://site:8080/"), /^client: /m);
      });
      assert.deepEqual(await tasks(), before);
    });

  it("keeps its published ports working during an update on another node", () =>
    losesNoRequest([8081], faults["creeld hangs"], async () => {
      await run("service update -d --force --update-order start-first shop_api");
      await node2Is("down");
      await sleep(25_000);
    }));

  it("needs --accept-loss for a restore elsewhere, which aborts connections to the old task", async () => {
    const resume = faults["creeld hangs"]();
    try {
      const request = project.fails(
        "stack",
        "exec",
        "client",
        "wget",
        "-qO-",
        "http://site:8080/slow/200000",
      );
      await statusSays(/node2 still responds to pings/);
      for (const availability of ["active", "drain"]) {
        await run(`node update --availability ${availability} node2`);
        assert.match(await project.fails("backup", "restore", "--lost"), /still running.*--accept-loss/);
      }
      assert.match(await run("backup restore --lost --accept-loss"), /may write to the old data/);
      await statusSays(/may write to the old data of shop_site/);
      assert.match(await request, /error getting response/);
      const [task] = await runningTasks(fixture.lab, "node1", "shop_site");
      const addresses = (await project.sh("client", "nslookup tasks.site; true")).match(
        /(?<=^Address: )10\.\S+/gm,
      );
      const own = task!.NetworksAttachments.find(({ Network }) => Network.Spec.Name === "shop_default")!;
      assert.deepEqual([...addresses!], [own.Addresses[0]!.split("/")[0]]);
    } finally {
      await resume();
    }
    await node2Is("ready");
    const node2 = creel(fixture.lab, "node2");
    await until("its tasks stop", async () => (await node2.ok("ps", "-q")) === "", WAIT_MS);
    await node2.ok("container", "prune", "-f");
    await node2.ok("volume", "prune", "-af");
    assert.match(await node2.ok("volume", "ls", "-q"), /^shop_data$/m, "the original is kept");
  });
});
