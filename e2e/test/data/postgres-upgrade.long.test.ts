import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { root } from "../../../tools/src/root.ts";
import { commandsOf } from "../../src/clients/manual.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { condaPostgres, officialImage } from "../../src/database/official-image.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const PAGE = "data/postgres-upgrade.md";
/** The rest of the project. `web` logs the ID of each row that it has committed. */
const APPLICATION = `
x-client: &client
  image: postgres:17
  environment: {PGHOST: db, PGUSER: postgres, PGPASSWORD: secret, PGDATABASE: app}
services:
  migrate:
    <<: *client
    command: [psql, -c, "create table if not exists orders (id serial primary key)"]
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *client
    command: [sh, -c, "while sleep 0.2; do psql -qAtc 'insert into orders default values returning id'; done"]
    stop_grace_period: 2s
    depends_on: {migrate: {condition: service_completed_successfully}}
`;

describe("the manual's PostgreSQL upgrade", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1 });
  const page = readFileSync(join(root, "docs", PAGE), "utf8");
  const [before = "", after = ""] = [...page.matchAll(/^```yaml\n(.*?)^```$/gms)].map(([, text]) => text);
  const project = (): string => join(fixture.lab.dir, "shop");
  const edit = (text: string): void => writeFileSync(join(project(), "compose.yaml"), text);

  async function sh(script: string): Promise<string> {
    const env = {
      PATH: `${join(root, "bin")}:${process.env.PATH}`,
      HOME: project(),
      CREEL_HOST: `unix://${fixture.lab.socket("node1")}`,
      CREEL_PROBATION: "1s",
      PASSWORD: "secret",
    };
    const running = promisify(execFile)("sh", ["-ec", script], { cwd: project(), env });
    running.child.stdin?.end();
    return (await running).stdout.trim();
  }
  const sql = (query: string): Promise<string> =>
    sh(`creel stack exec -T db psql -U postgres app -Atc '${query}'`);
  const committed = async (): Promise<string[]> =>
    (await sh("creel service logs --raw shop_web")).match(/^\d+$/gm) ?? [];

  async function assertDatabase(major: number, ids: string[]): Promise<void> {
    assert.equal(Number.parseInt(await sql("show server_version"), 10), major);
    const stored = (await sql("select id from orders")).split("\n");
    assert.deepEqual(
      ids.filter((id) => !stored.includes(id)),
      [],
    );
    assert.equal(new Set(ids).size, ids.length, "an ID was used twice, so its first row was lost");
  }

  it("keeps every committed row, can switch back, and can copy roles too", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [
      await officialImage("postgres:17", condaPostgres(17)),
      await officialImage("postgres:18", condaPostgres(18), "/var/lib/postgresql/18/docker"),
    ]);
    await new FolderRepository(lab).init();
    mkdirSync(project());
    writeFileSync(join(project(), "compose.override.yaml"), APPLICATION);
    edit(before);
    await sh("creel up");
    await until("the first orders", async () => (await committed()).length > 0, 120_000, 500);
    await sql("create role reporting");

    const [stop = "", dump = "", start = "", ...rest] = commandsOf(PAGE).map(({ commands }) => commands);
    await sh(stop + dump);
    const old = await committed();
    edit(after);
    await sh(start + rest.join(""));
    await until("new orders", async () => (await committed()).length > old.length, 120_000, 500);
    await assertDatabase(18, await committed());

    edit(before);
    await assert.rejects(sh("creel up"), /--accept-loss data:data18:data\n/);
    await sh("creel up --accept-loss data:data18:data");
    await assertDatabase(17, old);

    const [dumpAll = "", restoreAll = ""] = page.match(/^creel .* all\.sql$/gm) ?? [];
    await sh(stop + dumpAll);
    edit(after.replaceAll("data18", "second"));
    await sh(start.replace("data18", "second") + restoreAll);
    await assertDatabase(18, old);
    assert.match(await sql("select rolname from pg_roles"), /^reporting$/m);
  });
});
