import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { LabDns } from "../../src/sites/lab-dns.ts";
import { ask } from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

interface Node {
  Description: { Hostname: string };
  Status: { State: string };
  ManagerStatus?: { Leader?: boolean };
}
interface ClusterStatus {
  Problems: { Kind: string; Causes: string[] }[];
}

const SHOP = "shop.internal";
const ZONE = ["* A 192.0.2.9", "@ 300 A 192.0.2.1", '@ TXT "kept"', "www CNAME shop"];

describe("DNS records that follow the healthy nodes", () => {
  const fixture = useLab();
  const addressesBut = (...names: string[]): string[] =>
    fixture.lab.nodes.filter(({ name }) => !names.includes(name)).map(({ address }) => address);

  describe("at Knot", () => {
    let dns: LabDns;
    let project: Project;
    const ok = (line: string): Promise<string> => project.ok(...line.split(" "));
    const fails = (line: string): Promise<string> => project.fails(...line.split(" "));
    const leadsToAllBut = (...names: string[]): Promise<void> =>
      eventually("the records follow", async () =>
        assert.deepEqual(await dns.records(SHOP), addressesBut(...names)),
      );
    const problem = async () =>
      (await fixture.lab.rest("node1").get<ClusterStatus>("/creel/status")).Problems.find(
        ({ Kind }) => Kind === "dns-failed",
      );

    before(async () => {
      takeOffline(fixture.lab);
      project = new Project(fixture.lab, "shop");
      dns = new LabDns(fixture.lab, "internal", ZONE);
      await dns.start();
      await ok(
        `service create -d --name shop --replicas 0 --no-resolve-image -l creel.http.hosts=${SHOP} -l creel.http.redirect=https://www.internal busybox`,
      );
    });
    beforeEach(async () => {
      await dns.start();
      await dns.publish([SHOP], 3);
      await leadsToAllBut();
    });
    after(() => dns.stop());

    it("take over an apex and a wildcard, and replace only what the admin names", async () => {
      assert.match(await fails("route dns publish internal"), /no node has a public address/);
      assert.match(await fails("route dns publish --private www.internal"), /is a CNAME for shop\.internal/);
      assert.match(await fails("route dns publish --private internal"), /--replace 192\.0\.2\.1/);
      assert.deepEqual(await dns.records("internal"), ["192.0.2.1"]);
      await ok("node update --label-add creel.public-address=203.0.113.1,2001:DB8:0::1 node1");
      const output = await ok("route dns publish internal *.pr.internal --replace 192.0.2.1 --ttl 2s");
      assert.match(output, /no public address is known for node2, node3/);
      await ok("node update --label-add creel.public-address=203.0.113.2,2001:db8::2 node1");
      await eventually("the new addresses", async () => {
        for (const name of ["internal", "7.pr.internal"])
          assert.deepEqual(await dns.resolver().resolve6(name), ["2001:db8::2"]);
      });
      await ok("route dns unpublish internal *.pr.internal");
      assert.deepEqual(await dns.resolver().resolve4("internal", { ttl: true }), [
        { address: "203.0.113.2", ttl: 2 },
      ]);
      assert.deepEqual(await dns.resolver().resolveTxt("internal"), [["kept"]]);
      assert.deepEqual(await dns.records("other.internal"), ["192.0.2.9"]);
    });

    it("have left a visitor's cache when a drain ends", async () => {
      assert.equal((await dns.resolve(SHOP)).length, 3);
      await ok("node drain node3");
      assert.deepEqual((await dns.resolve(SHOP)).sort(), addressesBut("node3"));
      assert.match(await ok("route dns status"), /shop\.internal +3s +synced .*node3: it is drained/);
      assert.match(await ok(`why route ${SHOP}`), /node3 is not in the DNS records: it is drained/);
      await ok("node update --availability active node3");
      await leadsToAllBut();
    });

    it("report a wrong key without showing it", async () => {
      const wrong = Buffer.from("another secret").toString("base64");
      const variables = Object.entries({ ...dns.variables, RFC2136_TSIG_SECRET: wrong });
      project.write({ "dns.env": variables.map((pair) => pair.join("=")).join("\n") });
      await ok("route dns add internal --provider rfc2136 --env-file dns.env --no-certificates");
      assert.match((await until("a problem", problem)).Causes.join(), /TSIG secret is wrong/);
      const shown = await Promise.all(["audit", "route dns ls --json", "route dns status --json"].map(ok));
      assert.match(shown.join(), /route dns publish +shop\.internal/);
      for (const text of shown) assert.ok(!text.includes(wrong) && !text.includes(dns.secret), text);
    });

    it("let a drain continue while the name server is down, and catch up [long]", async () => {
      await dns.stop();
      assert.match(
        await ok("node drain --dns-wait 2s node2"),
        /continuing although node2 is still in the DNS/,
      );
      await until("a problem", problem);
      await dns.start();
      await leadsToAllBut("node2");
      await until("no problem", async () => !(await problem()));
      await ok("node update --availability active node2");
    });

    for (const [what, fail, repair] of [
      ["dies", "kill", "restart"],
      ["is cut off [long]", "cut", "heal"],
    ] as const)
      it(`lose only the address of a leader that ${what}`, async () => {
        const { lab } = fixture;
        const nodes = await lab.rest("node1").get<Node[]>("/nodes");
        const leader =
          nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader)?.Description.Hostname ?? assert.fail();
        await lab[fail](leader);
        await until("its address has gone", async () => (await dns.resolve(SHOP)).length < 3);
        await leadsToAllBut(leader);
        for (const address of await dns.resolve(SHOP))
          assert.equal((await ask(address, `http://${SHOP}/`)).status, 308);
        await lab[repair](leader);
        await until("it is back", async () =>
          (await lab.rest(leader).get<Node[]>("/nodes")).every(({ Status }) => Status.State === "ready"),
        );
        await leadsToAllBut();
      });
  });
});
