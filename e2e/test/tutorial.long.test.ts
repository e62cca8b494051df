import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Lab } from "../../tools/src/lab/lab.ts";
import { debianPackage } from "../../tools/src/lab/servers/package.ts";
import { root } from "../../tools/src/root.ts";
import { Reader, stepsOf, tutorialImages } from "../src/clients/tutorial.ts";
import { startDnsServer } from "../src/lab/dns.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { useServers } from "../src/lab/servers.ts";
import { Webhooks } from "../src/servers/webhooks.ts";
import { startPebble } from "../src/sites/pebble.ts";

/** A command that loads the tutorial's images, in place of Docker Hub. */
async function loading(dir: string): Promise<string> {
  const commands = (await tutorialImages()).map((archive, i) => {
    writeFileSync(join(dir, `${i}.tar`), archive);
    return `creel --context demo load < ${join(dir, `${i}.tar`)}`;
  });
  return commands.join("; ");
}

describe("the tutorial", () => {
  let dir: string;
  let home: string;
  const readers: Reader[] = [];

  function newReader(path = process.env.PATH): Reader {
    const reader = new Reader(home, { PATH: `${root}/bin:${root}/node_modules/.bin:${path}` });
    readers.push(reader);
    reader.replacements.set("/var/tmp/demo-backups", join(dir, "backups"));
    return reader;
  }

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "ce-t-"));
    home = join(dir, "home");
    mkdirSync(home);
  });
  afterEach(async () => {
    readers.pop()?.close();
    if (existsSync(join(dir, "lab/lab.json"))) await Lab.open(join(dir, "lab")).down();
    rmSync(dir, { recursive: true, force: true });
  });

  function assertCleanedUp(): void {
    const visible = readdirSync(home).filter((name) => !name.startsWith("."));
    assert.deepEqual(visible, ["votes"]);
    assert.ok(!existsSync(join(dir, "backups")));
  }

  it("works in a lab, and prints what the page shows", async () => {
    const reader = newReader();
    reader.replacements
      .set("lab up demo", `lab up demo --dir ${join(dir, "lab")}`)
      // CI may reach another manager than the one that has loaded the images
      .set("user add", "user add --address $(creel node inspect --format '{{.Status.Addr}}' node2)")
      .set("docker pull python:3-slim && docker pull redis:7", "")
      .set("docker save python:3-slim redis:7 | creel --context demo load", await loading(dir));
    for (const [i, step] of stepsOf("lab").entries()) {
      await reader.follow(step);
      if (i === 0) takeOffline(Lab.open(join(dir, "lab")));
    }
    assertCleanedUp();
    assert.ok(!existsSync(join(dir, "lab")));
  });

  describe("on a server", () => {
    // node1 is the server, without Creel; node2 runs the DNS and the CA
    const fixture = useServers({ count: 2 });
    let webhooks: Webhooks;
    before(async () => (webhooks = await Webhooks.start(fixture.lab)));
    after(() => webhooks.stop());

    it("works with a package, an authority and a webhook", async () => {
      const { lab, laptop } = fixture;
      const [server, outside] = [lab.node("node1").address, lab.node("node2").address];
      laptop.configure(`Host votes.example.org\n  HostName ${server}`);
      startDnsServer(lab, "node2", outside, server);
      lab.sh("node1", `echo nameserver ${outside} > /etc/resolv.conf`);
      const pebble = await startPebble(lab);
      writeFileSync(join(dir, "root.pem"), pebble.root);
      writeFileSync(join(home, ".curlrc"), `cacert = ${dir}/root.pem\nconnect-to = "::${server}:"\n`);

      const reader = newReader(laptop.env.PATH);
      reader.replacements
        .set("votes.example.com", "votes.example.org")
        .set("cluster create demo", `cluster create --package ${debianPackage()} demo`)
        .set("--acme-email", `${pebble.options.join(" ")} --acme-email`)
        .set("https://hooks.slack.com/services/T000/B000/XXXX", webhooks.url("/chat"));
      for (const [i, step] of stepsOf("server").entries()) {
        if (step.commands.includes("backup init")) await webhooks.receives("/chat", /votes.*"firing"/);
        if (step.commands.includes("creel down")) await webhooks.receives("/chat", /votes.*"resolved"/);
        await reader.follow(step);
        if (i === 0) assert.equal((await reader.type(await loading(dir))).code, 0);
      }
      assertCleanedUp();
      assert.equal(lab.sh("node1", "ls -d /usr/lib/creel 2>/dev/null || true"), "");
    });
  });
});
