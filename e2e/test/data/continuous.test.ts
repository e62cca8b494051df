import assert from "node:assert/strict";
import { creel } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { instant, Shop } from "../../src/database/continuous.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 240_000;

describe("the continuous backup of PostgreSQL", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1 });

  it("streams the log to another node, and brings a dropped table back", async () => {
    const { lab } = fixture;
    const shop = new Shop(lab);
    takeOffline(lab);
    await Promise.all([loadEverywhere(lab, [await officialImage()]), new FolderRepository(lab).init()]);
    await shop.up();
    await shop.streams(({ Receiver }, node) => Receiver !== node);
    await until("a span", async () => (await shop.spans()).length > 0, WAIT_MS);
    await shop.commit();
    await shop.commit();
    const time = await instant();
    await shop.commit();
    await shop.sql("drop table rows");

    const refused = await creel(lab).run(["backup", "restore", "shop_data", "--time", "2020-03-02 14:05"], {
      timeout: WAIT_MS,
    });
    assert.match(
      refused.stderr,
      /cannot be restored to 2020-03-02T14:05:00Z: its recovery window is from \S+Z to \S+Z/,
    );
    await until(
      "the span reaches the time",
      async () => ((await shop.spans())[0]?.until ?? 0) > time,
      WAIT_MS,
    );
    assert.match(
      await shop.creel("backup", "restore", "shop_data", "--time", new Date(time).toISOString()),
      /with its WAL up to \S+Z; the previous data is in volume/,
    );
    assert.deepEqual(await shop.rows(), [1, 2]);
    assert.match(
      await shop.creel("backup", "ls"),
      /shop_data .* base .*\nshop_data can be restored to any time from /s,
    );
  });
});
