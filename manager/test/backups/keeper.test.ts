import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { createLogger, sleep } from "@creel/shared";
import { LogOffered, LogReceived } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIGS } from "@creel/shared/kinds/backups";
import { StreamKeeper } from "../../src/features/data/backups/continuous/keeper.ts";
import type { WalStreamClient } from "../../src/features/data/backups/continuous/nodes.ts";
import { blockedCommitProblems, streamProblems } from "../../src/features/data/backups/continuous/status.ts";
import { defaultConfig } from "../../src/features/volume-inventory/backup-settings.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { HandClock } from "../support/hand-clock.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

/**
 * Starts a new database's keeper. Returns a function that advances time, with or without a receiver, and returns the problems.
 */
function newStream(
  synchronous: boolean,
  names = ["n1", "n2"],
): (seconds: number, streaming: boolean, full?: boolean) => Promise<string> {
  const sim = new Sim();
  sim.cluster();
  sim.nodes(...names);
  sim.giveProxies();
  sim.apply(write([BACKUP_CONFIGS.put(defaultConfig(sim.now))]));
  const mounts = [{ type: "volume", source: "v", target: "/data" }];
  const labels = { "creel.backup.continuous": "postgres", "creel.backup.synchronous": String(synchronous) };
  sim.service(
    "db",
    aServiceSpec("db", 1, { task: aTaskSpec({ container: { image: "postgres", mounts } }), labels }),
  );
  sim.run(10_000);

  const clock = new HandClock();
  clock.jump(sim.now);
  let received = LogReceived.fromPartial({});
  const nodes: Pick<WalStreamClient, "offer" | "receive"> = {
    offer: async () => LogOffered.fromPartial({ layout: { system: "1" }, keepsChain: true }),
    receive: () => sleep(clock, 1000).then(() => received),
  };
  const context: ControllerContext = {
    view: () => sim.view,
    propose: async (actions) => void sim.apply(...actions),
    wake: () => {},
    // for the lineage, which these nodes do not have
    peers: {
      open: () => ({ calls: { do: () => [{ result: { lineages: {} } }] }, [Symbol.dispose]() {} }) as never,
    },
    signal: new AbortController().signal,
    clock,
    random: sim.random,
    logger: createLogger("silent"),
  };
  void new StreamKeeper(context, nodes as WalStreamClient, "v").run();
  return async (seconds, streaming, full) => {
    received = LogReceived.fromPartial({ streaming, full });
    for (let i = 0; i < seconds; i++) {
      await setImmediate();
      clock.advance(1000);
    }
    return [
      ...streamProblems(sim.view).map(({ text }) => text),
      ...blockedCommitProblems(sim.view).map(({ Summary }) => Summary),
    ].join();
  };
}

describe("a continuous backup whose receiver is not connected", () => {
  it("gets the same startup grace period as a new task", async () => {
    const after = newStream(false);
    assert.equal(await after(100, false), "");
    assert.match(await after(30, false), /it is connecting/);
  });

  it("is a problem after 20 s once it has been connected", async () => {
    const after = newStream(false);
    assert.equal(await after(5, true), "");
    assert.match(await after(25, false), /it is connecting/);
  });

  it("is an outage after 20 s if commits wait for it", async () => {
    assert.match(await newStream(true)(25, false), /it is connecting,db cannot commit/);
  });

  it("does not block commits on a single node", async () => {
    assert.match(await newStream(true, ["n1"])(130, false), /it is connecting$/);
  });

  it("does not block commits if the receiver's disk is full, and reports that", async () => {
    assert.match(
      await newStream(true)(25, false, true),
      /synchronous commits are off until it has caught up$/,
    );
  });
});
