import assert from "node:assert/strict";
import { REWINDS } from "@creel/shared/kinds/backups";
import { newLineage } from "@creel/shared/lineage";
import { backups } from "../../src/features/data/backups/feature.ts";
import { checkLineage } from "../../src/features/data/backups/lineage/check.ts";
import { RewindController } from "../../src/features/data/backups/lineage/controller.ts";
import { rewindProblems } from "../../src/features/data/backups/lineage/rewinds.ts";
import { pruneRequest } from "../../src/features/data/volume-operations/repository.ts";
import { adopt } from "../../src/features/data/volumes/adoption.ts";
import { DataCluster, generation } from "../support/data-cluster.ts";

describe("data that is unrelated to its latest backup", () => {
  let cluster: DataCluster;
  let time: number;
  const backUp = (fields: object = {}, hostname = "host-n1") =>
    cluster.backupRecord({ last: { hostname, time, generation: { ...generation(5), time, ...fields } } });
  const check = () => checkLineage(cluster.context, [cluster.instance()]);
  const outcome = () => [
    backups.risks(cluster.view).map(({ Kind }) => Kind),
    pruneRequest(cluster.view).spared,
  ];
  const [REPORTED, QUIET] = [
    [["unknown-data"], ["data"]],
    [[], []],
  ];
  beforeEach(() => {
    cluster = new DataCluster();
    cluster.repository();
    time = cluster.instance().createdAt * 1000 + 5_000;
    backUp();
    cluster.lineage = newLineage(2);
  });

  it("is a risk and keeps its backups, also after the next backup", async () => {
    await check();
    assert.deepEqual([outcome(), rewindProblems(cluster.view)], [REPORTED, []]);
    assert.match(backups.risks(cluster.view)[0]?.Advice ?? "", /creel volume adopt data host-n1$/);
    backUp({ origin: 2, number: 0 });
    await new RewindController().run(cluster.context);
    assert.deepEqual(outcome(), REPORTED);
  });

  const ENDS: Record<string, () => unknown> = {
    "is restored": () => cluster.operation(),
    "is marked as chosen": () => {
      cluster.lineage = { ...newLineage(2), chosenAt: time };
      return check();
    },
    "is adopted": () => {
      const view = () => cluster.view;
      const control = async (action: { kind: { $case: string } }) =>
        action.kind.$case !== "adoptVolume" && cluster.sim.apply(action as never);
      const manager = { replica: { view, linearizableView: view }, peers: cluster.context.peers, control };
      return adopt(manager as never, "data", "n1");
    },
  };
  for (const [title, end] of Object.entries(ENDS))
    it(`until it ${title}`, async () => {
      await check();
      await end();
      assert.deepEqual(outcome(), QUIET);
    });

  const GOOD_WORK: Record<string, () => unknown> = {
    "the backup has no generation": () => cluster.backupRecord({ last: { hostname: "host-n1", time } }),
    "the backup is of a disk without extended attributes": () => backUp({ number: 0 }),
    "the volume was created after the backup": () => backUp({ time: time - 6_000 }),
    "the data has moved since": () => backUp({}, "host-n2"),
    "the data cannot be marked": () => Object.assign(cluster, { lineage: newLineage(0) }),
    "the operator has chosen the data": () =>
      Object.assign(cluster, { lineage: { ...newLineage(2), chosenAt: time } }),
  };
  for (const [title, arrange] of Object.entries(GOOD_WORK))
    it(`is not reported if ${title}`, async () => {
      arrange();
      await check();
      assert.deepEqual([outcome(), cluster.view.list(REWINDS)], [QUIET, []]);
    });
});
