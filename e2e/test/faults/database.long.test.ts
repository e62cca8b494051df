import assert from "node:assert/strict";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { COMMANDS, type EventContext, FAULTS, PROCEDURES } from "../../src/database/events.ts";
import { Ledger } from "../../src/database/ledger.ts";
import { ids, note, runningTasks } from "../../src/faults/faults.ts";
import { nodesReady } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { randomFrom } from "../../src/random.ts";
import { until } from "../../src/wait.ts";

const LONG = process.env.CREEL_TEST_LONG !== undefined;
/** `CREEL_TEST_SEED=n CREEL_TEST_ROUNDS=20` repeats a run, or makes it longer. */
const SEED = Number(process.env.CREEL_TEST_SEED);
const ROUNDS = Number(process.env.CREEL_TEST_ROUNDS ?? (LONG ? 12 : 1));
const STEPS_A_ROUND = 3;
const NODES = ["node1", "node2", "node3"];

describe(`PostgreSQL behind nginx and an application (seed ${SEED})`, () => {
  const fixture = useLab({ nodes: 3, managers: 3 });
  let ledger: Ledger;
  const awayFrom = (node: string) => NODES.filter((other) => other !== node);
  const atHome = (ms = 0): EventContext => ({
    ledger,
    node: ledger.home,
    via: awayFrom(ledger.home)[0]!,
    ms,
  });
  const databaseTasks = async () => ids(await runningTasks(fixture.lab, "node1", "ledger_db"));

  before(async () => {
    ledger = await Ledger.start(fixture.lab);
    await ledger.verify();
  });
  afterEach(async () => {
    await nodesReady(fixture.lab);
    await ledger.verify();
  });
  after(async () => {
    await ledger?.client.stop();
    note(`${ledger?.client.committed.length} rows were committed`);
  });

  it("a restart of the engine ends no task; docker restart and start leave one server", async () => {
    const before = await databaseTasks();
    await FAULTS["SIGTERM to creel-engine"](atHome());
    await ledger.verify();
    assert.deepEqual(await databaseTasks(), before);
    await COMMANDS["docker restart"](atHome());
    await ledger.verify();
    // a restart keeps the container, so only an update leaves a stopped one
    await docker(fixture.lab).ok("service", "update", "--force", "ledger_db");
    const home = docker(fixture.lab, ledger.home);
    const [ended] = (await home.ok("ps", "-aq", "-f", "name=ledger_db", "-f", "status=exited")).split("\n");
    assert.match((await home.fails("start", ended!)).stderr, /belongs to a task that does not run/);
  });

  it("the next server waits for the last one, and is not misled by an empty volume", async () => {
    for (const via of awayFrom(ledger.home))
      await COMMANDS["a volume's backup on any node"]({ ...atHome(), via });
    for (const name of ["scale to 0 and 1", "stack rm and up"] as const) {
      const before = await databaseTasks();
      await COMMANDS[name](atHome());
      await until("another task runs", async () =>
        (await databaseTasks()).some((id) => !before.includes(id)),
      );
    }
  });

  it("a new image under the same tag is deployed with its config; the short name is the virtual address alone", async () => {
    await ledger.release("node2");
    const vip = await docker(fixture.lab).ok(
      "service",
      "inspect",
      "-f",
      "{{(index .Endpoint.VirtualIPs 0).Addr}}",
      "ledger_app",
    );
    await ledger.verify();
    const answer = await creel(fixture.lab).ok("exec", "ledger_web", "nslookup", "-type=a", "app.");
    assert.deepEqual(answer.match(/(?<=^Name:.*\nAddress: )\S+/gm), [vip.split("/")[0]]);
  });

  it("the server finds its data when its machine leaves and joins again", async () => {
    await PROCEDURES["leave, node rm and join"](atHome(8_000));
  });

  it("without its volume the server waits and says why, until the restored one is adopted", async () => {
    const { lab } = fixture;
    const { home } = ledger;
    const saved = join(lab.dir, "saved");
    await docker(lab).ok("service", "scale", "-d", "ledger_db=0");
    const containers = () => docker(lab, home).ok("ps", "-aq", "-f", "name=ledger_db");
    await until("the server has stopped", async () => (await containers()) === "");
    assert.equal(lab.exec(home, ["cp", "-a", ledger.dataOn(home), saved]).code, 0);
    await docker(lab, home).ok("volume", "rm", "ledger_data");
    await docker(lab).ok("service", "scale", "-d", "ledger_db=1");
    const why = () => creel(lab).ok("why", "service", "ledger_db");
    const advice = new RegExp(`volume ledger_data was on ${home}, .*creel volume adopt ledger_data ${home}`);
    await until("it says why", async () => advice.test(await why()));
    const restore = [
      "-v",
      "ledger_data:/data",
      "-v",
      `${saved}:/saved`,
      "programs:1",
      "busybox",
      "cp",
      "-a",
      "/saved/.",
      "/data",
    ];
    await docker(lab, home).ok("run", "--rm", ...restore);
    await until("it says why", async () => /has since been recreated/.test(await why()));
    await creel(lab).ok("volume", "adopt", "ledger_data", home);
  });

  it("restored managers learn that the tasks of their backup have ended", () =>
    PROCEDURES["backup, a new version, and restore"](atHome()));

  for (const name of ["demote and promote", "autolock, a restart, and unlock", "force-new-cluster"] as const)
    it(`${name}: no row is lost`, () => PROCEDURES[name](atHome(1_000)));

  for (let round = 1; round <= ROUNDS; round++) {
    it(`random faults and commands, round ${round}`, async () => {
      const random = randomFrom(SEED + round);
      const pick = <T>(list: T[]) => list[random(list.length)]!;
      for (let step = 0; step < STEPS_A_ROUND; step++) {
        const node = pick([ledger.home, ledger.home, ...NODES]);
        const context = { ledger, node, via: pick(awayFrom(node)), ms: 500 + random(6_000) };
        const events =
          random(8) === 0
            ? [pick(Object.entries(PROCEDURES))]
            : [pick(Object.entries(FAULTS)), pick(Object.entries(COMMANDS))];
        note(`${events.map(([name]) => name).join(", and ")}: ${node}, via ${context.via}, ${context.ms} ms`);
        await Promise.all(events.map(([, happen]) => happen(context)));
        await nodesReady(fixture.lab);
      }
    });
  }
});
