import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import { CreelError } from "@creel/shared";
import type { ReceiveLog } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { readCatalog } from "../../src/features/data/backups/plan/catalog.ts";
import { DataCluster } from "../support/data-cluster.ts";

const PIECE = { chainId: "a", to: 200, until: 8_000 };
const unreachable = (): never => assert.fail(new CreelError("remote_unreachable", { addr: "", message: "" }));
const full = (): never => assert.fail("the repository is full");

describe("before a restore, the WAL receiver", () => {
  let cluster: DataCluster;
  let seconds: number;
  beforeEach(() => {
    cluster = new DataCluster();
    cluster.repository();
    cluster.walStream();
  });

  /** The reports of the receivers, which answer like this. */
  async function reports(answer: (request: ReceiveLog) => object = () => ({ piece: PIECE })) {
    cluster.onStep = ({ value }) => ({ logReceived: answer(value as ReceiveLog) });
    const list = async () => ({ snapshots: [], pieces: [] });
    const catalog = readCatalog({ ...cluster.context, list }, ["data"], 9_000);
    for (seconds = 0; seconds < 200 && !(await Promise.race([catalog, nextTurn()])); seconds++)
      cluster.wait(1_000);
    assert.ok(seconds < 200);
    return (await catalog).receivers;
  }
  const states = async (...args: Parameters<typeof reports>) =>
    (await reports(...args)).map(({ state }) => state).join();

  it("of that volume uploads what it has, after catching up with a database that still runs", async () => {
    cluster.walStream({ id: "other", volume: "other" });
    cluster.walStream({ formers: [{ nodeId: "n3", chainId: "baseless", discards: true }] });
    const upload = ({ until }: ReceiveLog) => ({ piece: PIECE, stored: 150, storedUntil: until });
    assert.partialDeepStrictEqual(await reports(upload), [
      { state: "stored", piece: { to: 150, until: 9_000 } },
    ]);
    assert.deepEqual(cluster.steps, ["n2 receiveLog store"]);
    cluster.sim.kill("n1");
    assert.partialDeepStrictEqual(await reports(upload), [{ piece: { until: 0 } }]);
  });

  it("is gone if it has no WAL, was removed, or was lost with the database's node", async () => {
    assert.equal(await states(() => ({})), "gone");
    cluster.removeNode("n2");
    assert.equal(await states(), "gone");
    cluster.walStream({ receiverId: "n1" });
    assert.equal(await states(), "stored");
    cluster.sim.kill("n1");
    assert.equal(await states(), "gone");
  });

  it("is not given up while it is down", async () => {
    cluster.sim.kill("n2");
    assert.partialDeepStrictEqual(await reports(), [{ state: "down", since: cluster.sim.now }]);
  });

  it("is gone if it belonged to the lost cluster and has not returned, until the new one has made a backup", async () => {
    cluster.recover({});
    assert.equal(await states(full), "failed");
    cluster.sim.setNode("n2", { state: 0, message: "", addr: "", since: 0 });
    assert.equal(await states(unreachable), "gone");
    cluster.sim.kill("n2");
    assert.equal(await states(), "gone");
    cluster.backupRecord({ last: { writer: "new" } });
    assert.equal(await states(), "down");
  });

  it("is asked again for 90 seconds while it cannot be reached", async () => {
    assert.equal(await states(() => (seconds < 5 ? unreachable() : { piece: PIECE })), "stored");
    assert.deepEqual([await states(unreachable), seconds], ["failed", 90]);
  });

  it("is read directly if it cannot upload", async () => {
    const onlyLooking =
      (result: object) =>
      ({ action }: ReceiveLog) =>
        action === "look" ? result : full();
    assert.deepEqual([await states(onlyLooking({ piece: PIECE })), seconds], ["readable", 0]);
    assert.partialDeepStrictEqual(await reports(onlyLooking({})), [
      { state: "failed", error: "the repository is full" },
    ]);
  });
});
