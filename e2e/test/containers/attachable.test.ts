import assert from "node:assert/strict";
import { docker } from "../../src/clients/cli.ts";
import { killProgram, nodeState } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

describe("single containers on cluster networks", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  const on = (node: string) => docker(fixture.lab, node);
  const addressOf = (node: string, name: string) =>
    on(node).ok("inspect", "-f", '{{(index .NetworkSettings.Networks "mesh").IPAddress}}', name);
  const fetch = (node: string, from: string, url: string) =>
    on(node).run(["exec", from, "timeout", "5", "wget", "-qO-", url]);
  const reaches = (node: string, from: string, url: string, what: RegExp) =>
    until(`${from} reaches ${url}`, async () => what.test((await fetch(node, from, url)).stdout));
  const createService = (name: string, network: string) =>
    on("node1").ok(
      "service",
      "create",
      "-d",
      "--name",
      name,
      "--replicas",
      "2",
      "--network",
      network,
      "whoami",
    );
  const runOneAndTwo = async (network: string) => {
    await on("node1").ok("run", "-d", "--name", "one", "--network", network, "busybox", "sleep", "1000");
    await on("node2").ok(
      "run",
      "-d",
      "--name",
      "two",
      "--network",
      network,
      "--network-alias",
      "second",
      "whoami",
    );
  };

  before(async () => {
    await loadTestImages(fixture.lab);
    await on("node1").ok("network", "create", "-d", "overlay", "--attachable", "mesh");
    await on("node1").ok("network", "create", "-d", "overlay", "closed");
    await createService("web", "mesh");
  });
  afterEach(async () => {
    await audit(fixture.lab);
    await Promise.all([on("node1").ok("rm", "-f", "one"), on("node2").ok("rm", "-f", "two", "three")]);
  });

  it("are refused on missing or unattachable networks, and leave nothing", async () => {
    for (const node of ["node1", "node2"]) {
      const closed = await on(node).fails("run", "--rm", "--network", "closed", "busybox", "true");
      assert.match(closed.stderr, /Could not attach to network closed: .* not manually attachable/);
      const nowhere = await on(node).fails("run", "--rm", "--network", "nowhere", "busybox", "true");
      assert.match(nowhere.stderr, /network nowhere not found/);
      const out = await on(node).fails(
        "run",
        "--rm",
        "--network",
        "mesh",
        "--ip",
        "192.0.2.1",
        "busybox",
        "true",
      );
      assert.match(out.stderr, /address 192\.0\.2\.1 is in use, or not in the subnet/);
      assert.equal(await on(node).ok("ps", "-aq", "--filter", "ancestor=busybox"), "");
    }
  });

  it("reach services by name, and each other on all nodes by name and alias", async () => {
    await runOneAndTwo("mesh");
    await reaches("node1", "one", "http://web:8080/", /./);
    await reaches("node1", "one", "http://two:8080/", /./);
    await reaches("node1", "one", "http://second:8080/", /./);
    const [one, two] = [await addressOf("node1", "one"), await addressOf("node2", "two")];
    assert.notEqual(one, two);
    await reaches("node1", "one", `http://${two}:8080/`, /./);
    assert.match(
      await on("node2").ok("run", "--rm", "--network", "mesh", "busybox", "nslookup", "one"),
      new RegExp(one),
    );
  });

  it("keep their address while they are stopped and after crashes; the name is released at removal [long]", async () => {
    await runOneAndTwo("mesh");
    await reaches("node1", "one", "http://second:8080/", /./);
    const two = await addressOf("node2", "two");
    await on("node2").ok("stop", "-t", "1", "two");
    await until(
      "the name is gone",
      async () => (await fetch("node1", "one", "http://second:8080/")).code !== 0,
    );
    assert.match((await on("node1").fails("network", "rm", "mesh")).stderr, /in use by/);
    await killProgram(fixture.lab, "node2", "engine");
    await killProgram(fixture.lab, "node2", "creeld");
    await nodeState(fixture.lab, "node1", "node2", "ready");
    await on("node2").ok("start", "two");
    assert.equal(await addressOf("node2", "two"), two);
    await reaches("node1", "one", "http://second:8080/", /./);
    await killProgram(fixture.lab, "node1", "creeld");
    await reaches("node1", "one", "http://two:8080/", /./);
  });

  it("can be connected and disconnected while they run, which releases the address", async () => {
    await on("node2").ok("run", "-d", "--name", "three", "busybox", "sleep", "1000");
    await on("node2").ok("network", "connect", "--alias", "third", "mesh", "three");
    const address = await addressOf("node2", "three");
    await reaches("node2", "three", "http://web:8080/", /./);
    await on("node2").ok("network", "disconnect", "mesh", "three");
    await until(
      "another has the address",
      async () =>
        (await on("node1").run(["run", "--rm", "--network", "mesh", "--ip", address, "busybox", "true"]))
          .code === 0,
    );
    await on("node2").ok("rm", "-f", "three");
  });

  it("prevent the removal of the network until they are removed", async () => {
    await on("node1").ok("network", "create", "-d", "overlay", "--attachable", "held");
    await createService("holder", "held");
    await runOneAndTwo("held");
    await reaches("node1", "one", "http://holder:8080/", /./);
    await on("node1").ok("service", "rm", "holder");
    await until("only containers hold it", async () =>
      /in use by container (one|two) on node node[12]/.test(
        (await on("node1").run(["network", "rm", "held"])).stderr,
      ),
    );
    await on("node1").ok("rm", "-f", "one");
    await on("node2").ok("rm", "-f", "two");
    await on("node1").ok("network", "rm", "held");
    await until(
      "it has left the worker",
      async () => !(await on("node2").ok("network", "ls")).includes("held"),
    );
  });
});
