import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { rmSync, statfsSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { SMTPServer } from "smtp-server";
import { creel } from "../../src/clients/cli.ts";
import { anotherLeader, leader, shortenHeartbeat } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { removeAll } from "../../src/lab/cleanup.ts";
import { nodesReady, restartLostNodes } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { eventually, until } from "../../src/wait.ts";

describe("creel status and alerts", () => {
  const fixture = useLab({ nodes: 3, disk: { kind: "ext4", megabytes: 1000 } });
  let hooks: Webhooks;
  const cli = (node = "node1") => creel(fixture.lab, node);
  const add = (name: string, ...options: string[]) =>
    cli().ok("alert", "add", "--name", name, ...options, hooks.url(`/${name}`));
  const statusShows = (pattern: RegExp, code: number, node = "node1") =>
    eventually(
      `creel status shows ${pattern}`,
      async () => {
        const result = await cli(node).run(["status"]);
        assert.match(result.stdout, pattern);
        assert.equal(result.code, code);
        return result.stdout;
      },
      120_000,
      500,
    );
  /** A message may come twice, with the same id, if a leader is lost just after sending it. */
  const messages = (path: string, pattern: RegExp) => [
    ...new Map(
      hooks.accepted(path, pattern).map(({ body }) => [JSON.parse(body).ID, JSON.parse(body)]),
    ).values(),
  ];

  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
    hooks = await Webhooks.start(fixture.lab);
  });
  after(() => hooks.stop());
  afterEach(async () => {
    await restartLostNodes(fixture.lab);
    takeOffline(fixture.lab);
    await nodesReady(fixture.lab);
    await removeAll(fixture.lab, "service");
    await statusShows(/^All is well: 3 nodes, 3 managers, 0 services, 0 tasks\n/, 0);
    const { Receivers } = await fixture.lab
      .rest("node1")
      .get<{ Receivers: { Name: string }[] }>("/creel/alerts");
    if (Receivers.length > 0) await cli().ok("alert", "rm", ...Receivers.map(({ Name }) => Name));
  });

  it("tests receivers, keeps their URLs secret, and refuses wrong ones", async () => {
    assert.match((await cli().fails("alert", "test")).stderr, /no receiver is configured/);
    await add("chat", "--format", "slack");
    await add("moved");
    await add("pulse", "--heartbeat");
    assert.equal((await hooks.receives("/pulse", /^$/)).method, "GET");
    hooks.faults.set("/moved", 302);
    const { stdout } = await cli("node2").fails("alert", "test");
    assert.match(
      stdout,
      /^chat: delivered\nmoved: failed: it redirects \(status 302\).*\npulse: delivered\n$/,
    );
    assert.match(JSON.parse(hooks.accepted("/chat")[0]!.body).text, /This is a test/);
    assert.deepEqual(hooks.accepted("/elsewhere"), []);
    assert.doesNotMatch(await cli().ok("alert", "ls", "--json"), /\/chat/);
    assert.match((await cli().fails("alert", "add", "chat.example")).stderr, /must begin with https/);
    assert.match(
      (await cli().fails("alert", "add", hooks.url("/chat"))).stderr,
      /receiver chat has this URL/,
    );
    assert.match(
      (await cli().fails("alert", "add", "--name", "chat", hooks.url("/x"))).stderr,
      /exists already/,
    );
    assert.match((await cli().fails("alert", "rm", "none")).stderr, /receiver none not found/);
  });

  it("sends email, and neither shows a password nor sends it unencrypted", async () => {
    const mails: string[] = [];
    let logins = 0;
    const server = new SMTPServer({
      disabledCommands: ["STARTTLS"],
      authOptional: true,
      disableReverseLookup: true,
      onAuth: (_auth, _session, done) => done(null, { user: `user${++logins}` }),
      async onData(stream, _, done) {
        mails.push(await text(stream));
        done();
      },
    }).on("error", () => {});
    const { hostname } = new URL(hooks.url("/"));
    await once(server.listen(0, hostname), "listening");
    try {
      const host = `${hostname}:${(server.server.address() as AddressInfo).port}`;
      await cli().ok("alert", "add", `smtp://${host}?from=creel@example.test&to=ops@example.test`);
      await cli().ok("alert", "add", `smtp://creel@example.test:s3cret@${host}?to=ops@example.test`);
      const { stdout } = await cli().fails("alert", "test");
      assert.match(stdout, /^email: delivered$/m);
      assert.match(stdout, /^email-2: failed: the server refused STARTTLS/m);
      assert.match(mails.join(), /^Subject: .*This is a test/m);
      assert.equal(logins, 0);
      const { stderr } = await cli().fails("alert", "add", `smtp://creel:s3cret@${host}`);
      assert.match(stderr, /needs valid recipients/);
      const list = await cli().ok("alert", "ls", "--json");
      assert.ok(list.includes(`"smtp://${host}"`), list);
      assert.doesNotMatch(stdout + stderr + list + (await cli().ok("audit")), /s3cret/);
    } finally {
      server.close();
    }
  });

  it("tells of a crash loop and a lost leader once when they begin and once when they end [long]", async () => {
    await shortenHeartbeat(fixture.lab);
    const { lab } = fixture;
    hooks.faults.set("/hangs", "hang").set("/refuses", 503);
    for (const name of ["ops", "hangs", "refuses"]) await add(name);
    assert.match(
      await cli().ok("alert", "silence", "--for", "2h", "quiet"),
      /^New alerts are silenced for quiet until/,
    );
    for (const name of ["quiet", "crashes"])
      await cli().ok(
        "service",
        "create",
        "-d",
        "--name",
        name,
        "--restart-delay",
        "1s",
        "busybox",
        "sh",
        "-c",
        "exit 3",
      );
    const begin = JSON.parse((await hooks.receives("/ops", /crashes is in a crash loop/)).body);
    assert.match(begin.Text, /^\[Creel\] crashes is in a crash loop: [01] of 1 task running\n[\s\S]*exit 3/);
    await statusShows(/quiet is in a crash loop.*\n[\s\S]*quiet\.1: .*exit 3/, 1);
    await until("alert ls shows both", async () =>
      /refuses .* waiting: it responded with status 503[\s\S]*crashes is in a/.test(
        await cli().ok("alert", "ls"),
      ),
    );

    const lost = (await leader(lab, "node1"))!;
    const other = lost === "node1" ? "node2" : "node1";
    await cli().ok(
      "service",
      "create",
      "-q",
      "--name",
      "pinned",
      "--constraint",
      `node.hostname==${lost}`,
      "whoami",
    );
    await lab.kill(lost);
    await anotherLeader(lab, other, lost);
    const down = JSON.parse((await hooks.receives("/ops", new RegExp(`${lost} is down`))).body);
    assert.match(down.Text, /one more manager fails/);
    assert.match(down.Text, /affected: pinned: 0 of 1 task running/);
    await statusShows(/2 of 3 nodes, 2 of 3 managers/, 1, other);
    await cli(other).ok("service", "rm", "crashes", "pinned");
    hooks.faults.delete("/refuses");
    await lab.restart(lost);
    for (const path of ["/ops", "/refuses"]) {
      await hooks.receives(path, /Resolved: crashes/);
      await hooks.receives(path, new RegExp(`Resolved: ${lost} is down`));
      for (const about of [/crashes is in a crash loop/, new RegExp(`"Summary":"${lost} is down`)])
        assert.equal(messages(path, about).length, 2, JSON.stringify(messages(path, about)));
      assert.deepEqual(messages(path, /"Name":"(quiet|pinned)"/), []);
    }
  });

  it("tells of a disk that is nearly full [long]", async () => {
    await add("disk", "--format", "ntfy");
    const filler = join(fixture.lab.dir, "filler");
    const { bavail, blocks, bsize } = statfsSync(fixture.lab.dir);
    execFileSync("fallocate", ["-l", String(Math.floor(bavail - 0.07 * blocks) * bsize), filler]);
    try {
      assert.match(
        String((await hooks.receives("/disk", /9\d % of the file system of/)).headers.title),
        /is nearly full/,
      );
      await until("why says it", async () =>
        /9\d % of the file/.test(await cli().ok("why", "node", "node2")),
      );
    } finally {
      rmSync(filler);
    }
    await hooks.receives("/disk", /Resolved: the disk of node/);
  });

  it("tells that there is no leader [long]", async () => {
    await shortenHeartbeat(fixture.lab);
    await add("last");
    await until("node1 knows the receiver", async () => /last/.test(await cli().ok("alert", "ls")));
    for (const node of ["node2", "node3"]) await fixture.lab.kill(node);
    await statusShows(/the cluster has no leader, according to node1\n +2 of its 3 managers must run/, 1);
    await hooks.receives("/last", /has no leader/);
    await restartLostNodes(fixture.lab);
    await hooks.receives("/last", /Resolved: the cluster has no leader/);
    assert.equal(messages("/last", /has no leader/).length, 2);
  });
});
