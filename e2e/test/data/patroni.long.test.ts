import assert from "node:assert/strict";
import { chmodSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { insist } from "../../src/database/ledger.ts";
import { contactsIn, exampleFiles, patroniImage } from "../../src/database/patroni.ts";
import { ids, nodeState, nodesBy, note, runningTasks, seconds } from "../../src/faults/faults.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { recordTime } from "../../src/timings.ts";
import { until } from "../../src/wait.ts";

const PASSWORD = "ledger";
const WRITES_BACK_MS = 45_000;
const SLOW_MS = 300_000;

describe("the example of PostgreSQL with Patroni", function () {
  this.timeout(1_800_000);
  // The fourth node takes the place of the one that retires.
  const fixture = useLab({ nodes: 4, managers: 3 });

  it("loses no row and never has two primaries, through a cut, an update, a retirement and a loss", async () => {
    const { lab } = fixture;
    const records = join(lab.dir, "records");
    mkdirSync(records);
    chmodSync(records, 0o777);
    takeOffline(lab);
    await loadEverywhere(lab, [await patroniImage()]);
    await docker(lab).ok("node", "update", "--availability", "pause", "node4");
    const project = new Project(lab, "pg").write({
      ...exampleFiles(),
      ".env": `POSTGRES_PASSWORD=${PASSWORD}\n`,
    });
    await project.ok("up");

    const via = () => project.node ?? "";
    const sql = (text: string) =>
      project.ok(
        "stack",
        "exec",
        "db",
        "sh",
        "-c",
        `PGPASSWORD=${PASSWORD} psql -h db -U postgres -XAtc '${text}'`,
      );
    const primary = () =>
      until(
        "a primary",
        async () => {
          const [, slot, node] =
            /db-(\d) on (\S+) has the service's address/.exec(await project.ok("why", "service", "pg_db")) ??
            [];
          return node !== undefined && { slot: Number(slot), node };
        },
        SLOW_MS,
        1_000,
      );
    const whole = () =>
      until(
        "two replicas stream, one of them synchronously",
        async () => {
          const states = await sql("select sync_state from pg_stat_replication order by 1");
          return states === "async\nsync" && (await runningTasks(lab, via(), "pg_etcd")).length === 3;
        },
        SLOW_MS,
        2_000,
      );
    const commits = () => contactsIn(records).filter(({ row }) => row !== undefined);
    const commitAfter = (time: number, timeline = 0) =>
      until(
        "a commit",
        async () =>
          commits()
            .filter((each) => each.began > time && each.timeline > timeline)
            .sort((a, b) => a.ended - b.ended)[0],
        SLOW_MS,
        500,
      );
    /** Ends a stage, and returns the last timeline. */
    const verify = async (stage: string, since: number) => {
      await whole();
      const { timeline } = await commitAfter(Date.now());
      const confirmed = commits();
      const stored = new Set((await sql("select id from rows")).split("\n"));
      assert.deepEqual(
        confirmed.filter(({ row }) => !stored.has(row ?? "")),
        [],
        `${stage}: rows are lost`,
      );
      const contacts = contactsIn(records);
      const firsts = [...Map.groupBy(contacts, (each) => each.timeline).values()].flatMap((all) =>
        all.sort((a, b) => a.ended - b.ended).slice(0, 1),
      );
      const stale = contacts.filter((each) =>
        firsts.some((first) => first.timeline > each.timeline && first.ended < each.began),
      );
      assert.deepEqual(stale, [], `${stage}: the address has led to a former primary`);
      const ends = [since, ...confirmed.map(({ ended }) => ended).filter((at) => at > since)].sort(
        (a, b) => a - b,
      );
      const gap = ends.reduce((most, at, i) => Math.max(most, at - (ends[i - 1] ?? at)), 0);
      note(
        `${stage}: ${confirmed.length} rows, none lost; the longest time without a commit was ${seconds(gap)}`,
      );
      recordTime(`Patroni commits again: ${stage}`, gap, WRITES_BACK_MS);
      return timeline;
    };

    await whole();
    await sql("create table rows (id text primary key)");
    const client = [
      "service",
      "create",
      "-d",
      "--init",
      "--network",
      "pg_default",
      "-e",
      `PGPASSWORD=${PASSWORD}`,
    ];
    await project.ok(
      ...[...client, "--name", "writer", "--mode", "global", "-e", "NODE={{.Node.Hostname}}"],
      ...["--mount", `type=bind,source=${records},target=/records`, "patroni:1", "python3", "/writer.py"],
    );
    const load = "until pgbench -i; do sleep 1; done; while :; do pgbench -c 2 -R 10 -T 10; sleep 1; done";
    await project.ok(
      ...client,
      "--name",
      "load",
      "-e",
      "PGHOST=db",
      "-e",
      "PGUSER=postgres",
      "patroni:1",
      "sh",
      "-c",
      load,
    );
    await until(
      "each node's client commits",
      async () => new Set(commits().map(({ node }) => node)).size === 3,
      SLOW_MS,
    );
    await until(
      "pgbench runs",
      async () => Number(await sql("select count(*) from pgbench_history")) > 0,
      SLOW_MS,
      2_000,
    );
    const first = await verify("at the start", Date.now());

    const lost = (await primary()).node;
    project.node = lost === "node1" ? "node2" : "node1";
    let since = Date.now();
    lab.cut(lost);
    await commitAfter(since, first);
    lab.heal(lost);
    await nodeState(lab, via(), lost, "ready");
    await verify("the primary's node cut off", since);

    const before = ids(await runningTasks(lab, via(), "pg_db"));
    const { slot } = await primary();
    since = Date.now();
    project.write({ "patroni.yaml": `${exampleFiles()["patroni.yaml"]}log: {level: INFO}\n` });
    project.write({ "etcd.sh": `${exampleFiles()["etcd.sh"]}# changed\n` });
    await project.ok("up");
    const after = await runningTasks(lab, via(), "pg_db");
    assert.deepEqual(
      ids(after).filter((id) => before.includes(id)),
      [],
    );
    const created = await project.ok("inspect", "--format", "{{.CreatedAt}} {{.Slot}}", ...ids(after));
    assert.equal(created.split("\n").sort().at(-1)?.at(-1), `${slot}`, "the primary is the last");
    await verify("a rolling update", since);

    const retiring = (await primary()).node;
    project.node = retiring === "node1" ? "node2" : "node1";
    since = Date.now();
    await project.ok("node", "update", "--availability", "active", "node4");
    await project.ok("node", "retire", "--yes", retiring);
    await verify("the retirement of the primary's node", since);
    const fourth = (await nodesBy(lab, via())).get("node4")?.ID;
    for (const service of ["pg_db", "pg_etcd"])
      assert.ok((await runningTasks(lab, via(), service)).some(({ NodeID }) => NodeID === fourth));

    // follows the manual, with the retired machine as the new node
    await docker(lab, retiring).run(["swarm", "leave", "--force"]);
    const token = await project.ok("swarm", "join-token", "-q", "manager");
    await docker(lab, retiring).ok("swarm", "join", "--token", token, `${lab.node(via()).address}:2377`);
    since = Date.now();
    await lab.kill("node4");
    await nodeState(lab, via(), "node4", "down");
    await insist(docker(lab, via()), "node", "demote", "node4");
    await insist(docker(lab, via()), "node", "rm", "--force", "node4");
    await verify("a node lost for good", since);
  });
});
