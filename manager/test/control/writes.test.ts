import assert from "node:assert/strict";
import { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { ClusterPlugin } from "@creel/shared/gen/cluster/v1/plugins.ts";
import { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { type BackupConfig, Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { ALERT_RECEIVERS, ALERT_SILENCES } from "@creel/shared/kinds/alerts";
import { BACKUP_CONFIGS, OPERATIONS } from "@creel/shared/kinds/backups";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { CLUSTER_PLUGINS } from "@creel/shared/kinds/plugins";
import { HTTP_SETTINGS, httpSettings } from "@creel/shared/kinds/routes";
import { USERS } from "@creel/shared/kinds/users";
import type { RequestContext } from "../../src/control/proposal.ts";
import { defaultConfig } from "../../src/features/volume-inventory/backup-settings.ts";
import { moveOf } from "../../src/features/volume-inventory/operations.ts";
import { proposalFor } from "../support/requests.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

describe("the leader's checks of written objects", () => {
  let sim: Sim;
  const request = (...writes: ObjectWrite[]): void => {
    const context = { view: sim.view, clock: { now: () => sim.now } } as RequestContext;
    sim.apply(...proposalFor(write(writes), context).actions);
  };
  const users = (...all: { name: string; role: string }[]): ObjectWrite =>
    USERS.put(UserDirectory.fromPartial({ id: "users", users: all }));
  const receiver = (id: string, url: string): ObjectWrite =>
    ALERT_RECEIVERS.put(AlertReceiver.fromPartial({ id, url, format: "json" }));
  /** Covers the volumes `data` and `wal`. */
  let moving: Operation;
  const move = (id: string, more: Partial<Operation> = {}): Operation => ({ ...moving, id, ...more });
  const config = (more: Partial<BackupConfig>): ObjectWrite =>
    BACKUP_CONFIGS.put({ ...defaultConfig(sim.now), ...more });
  const restore = (name: string, toNodeId: string): ObjectWrite =>
    OPERATIONS.put(
      Operation.fromPartial({
        id: "2",
        kind: "restore",
        volumes: [{ name }],
        toNodeId,
        snapshot: { volume: "files" },
      }),
    );

  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
    sim.nodes("n1", "n2", "n3");
    sim.kill("n2");
    sim.run(5_000);
    const mounts = ["data", "wal"].map((source) => ({ type: "volume", source, target: `/${source}` }));
    sim.service("db", aServiceSpec("db", 1, { task: aTaskSpec({ container: { image: "db:1", mounts } }) }));
    sim.run(10_000);
    moving = moveOf(sim.view, "data", {}, sim.now);
  });

  it("reject invalid objects, whichever manager sent them", () => {
    request(receiver("ops", "https://ops.example/"), OPERATIONS.put(move("1"), ABSENT));
    const refused: [ObjectWrite, RegExp][] = [
      [DEPLOYMENTS.put(Deployment.fromPartial({ id: "shop/1" })), /no request may write/],
      [receiver("other", "file:///x"), /must begin with https/],
      [receiver("other", "https://ops.example/"), /ops has this URL already/],
      [users({ name: "ann", role: "root" }), /unknown role/],
      [users({ name: "no name", role: "viewer" }), /invalid user name/],
      [users({ name: "ann", role: "deployer" }), /needs a stack/],
      [restore("../etc", "n1"), /\.\.\/etc/],
      [restore("/etc", "n1"), /is a system path of the node/],
      [restore("files", "n2"), /host-n2 is down/],
      [HTTP_SETTINGS.put({ ...httpSettings(sim.view), acmeEmail: "nobody" }), /not an email address/],
      [config({ schedule: "often" }), /schedule/],
      [config({ keep: { last: 0, daily: 0, weekly: 0, monthly: 0 } }), /last backup must be kept/],
      [config({ maxPause: 0 }), /at least 1s/],
      [
        ALERT_SILENCES.put({ id: "db", meta: undefined, until: sim.now + 100 * 86_400_000 }),
        /at most 90 days/,
      ],
      [
        HTTP_SETTINGS.put({ ...httpSettings(sim.view), trustedProxies: Array(1_001).fill("10.0.0.1/32") }),
        /at most 1000 subnets/,
      ],
      [HTTP_SETTINGS.put({ ...httpSettings(sim.view), acmeEabId: "id" }), /both its id and its key/],
      [CLUSTER_PLUGINS.put(ClusterPlugin.fromPartial({ id: "rclone:latest" })), /needs a reference/],
      [OPERATIONS.put(move("1"), ABSENT), /out of sequence/],
      [OPERATIONS.put(move("2"), ABSENT), /data, wal are being moved/],
      [OPERATIONS.put(move("1", { phase: Phase.PHASE_SUCCEEDED })), /only start or cancel/],
    ];
    for (const [each, message] of refused) assert.throws(() => request(each), message);
    request(
      OPERATIONS.put(move("1", { phase: Phase.PHASE_FAILED })),
      ALERT_RECEIVERS.remove("ops"),
      restore("files", "n1"),
    );
    assert.deepEqual([sim.refusals, sim.view.of(ALERT_RECEIVERS).size], [[], 0]);
  });

  it("reject operations that do not match the volumes' current state", () => {
    const { fromNodeId, toNodeId, volumes } = moving;
    const operation = (more: Parameters<typeof Operation.fromPartial>[0]): ObjectWrite =>
      OPERATIONS.put(Operation.fromPartial({ ...move("1"), ...more }));
    const refused: [ObjectWrite, RegExp][] = [
      [operation({ toNodeId: "n2" }), /host-n2 is down/],
      [operation({ volumes: [{ name: "files" }] }), /no such volume/],
      [operation({ fromNodeId: toNodeId, toNodeId: fromNodeId }), /volume data is on host-/],
      [operation({ volumes: volumes.slice(0, 1) }), /out of sequence/],
      [
        operation({ kind: "restore", volumes: [{ name: "data" }], snapshot: { volume: "data" } }),
        /also need wal/,
      ],
      [operation({ kind: "restore", snapshot: { volume: "data", method: "dump" } }), /is a dump/],
      [operation({ kind: "restore", volumes: [{ name: "data", take: "wal" }] }), /no restore of volume data/],
    ];
    for (const [each, message] of refused) assert.throws(() => request(each), message);

    const undo = (nodeId: string): ObjectWrite =>
      operation({ id: "2", kind: "restore", volumes: [{ name: "data", take: "old" }], toNodeId: nodeId });
    const restoredOn = (nodeId: string, phase: Phase): unknown =>
      sim.apply(
        write([
          operation({ kind: "restore", volumes: [{ name: "data", kept: "old" }], toNodeId: nodeId, phase }),
        ]),
      );
    restoredOn(toNodeId, Phase.PHASE_INSTALLING);
    assert.throws(() => request(operation({ phase: Phase.PHASE_FAILED })), /begun to switch over/);
    restoredOn(toNodeId, Phase.PHASE_SUCCEEDED);
    assert.throws(() => request(undo(toNodeId)), /volume data has left/);
    restoredOn(fromNodeId, Phase.PHASE_SUCCEEDED);
    request(undo(fromNodeId));
  });

  it("refuse numbers of a service that are out of range", () => {
    for (const more of [{ shmSize: -1 }, { oomScoreAdj: 1001 }, { runOptions: { memorySwappiness: 101 } }]) {
      const spec = aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "web:1", ...more } }) });
      const context = { view: sim.view, clock: { now: () => sim.now } } as RequestContext;
      assert.throws(
        () => proposalFor({ kind: { $case: "createService", value: { spec } } }, context),
        /cannot be negative|out of range/,
      );
    }
  });

  it("accept previously stored values", () => {
    const old = { name: "no name", role: "viewer" };
    const settings = { ...httpSettings(sim.view), acmeEmail: "nobody" };
    sim.apply(write([users(old), HTTP_SETTINGS.put(settings)]));
    request(
      users(old, { name: "ann", role: "admin" }),
      HTTP_SETTINGS.put({ ...settings, acmeSkipCheck: true }),
    );
    assert.deepEqual(
      [sim.view.of(USERS).get("users")?.users.length, httpSettings(sim.view).acmeSkipCheck],
      [2, true],
    );
  });
});
