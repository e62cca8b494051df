import assert from "node:assert/strict";
import { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { ClusterPlugin } from "@creel/shared/gen/cluster/v1/plugins.ts";
import { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import { BACKUP_CONFIGS, OPERATIONS } from "@creel/shared/kinds/backups";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { CLUSTER_PLUGINS } from "@creel/shared/kinds/plugins";
import { HTTP_SETTINGS, httpSettings } from "@creel/shared/kinds/routes";
import { USERS } from "@creel/shared/kinds/users";
import { defaultConfig } from "../../src/backups/settings.ts";
import type { RequestContext } from "../../src/control/proposal.ts";
import { proposalFor } from "../../src/requests.ts";
import { Sim } from "../support/sim.ts";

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
  const move = (id: string, more: Partial<Operation> = {}): Operation => ({
    ...Operation.fromPartial({ id, kind: "move", volumes: [{ name: "data" }], toNodeId: "n1" }),
    ...more,
  });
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
    sim.nodes("n1", "n2");
    sim.kill("n2");
    sim.run(5_000);
  });

  it("refuse what is not valid, whichever manager has sent it", () => {
    request(receiver("ops", "https://ops.example/"), OPERATIONS.put(move("1"), ABSENT));
    const refused: [ObjectWrite, RegExp][] = [
      [DEPLOYMENTS.put(Deployment.fromPartial({ id: "shop/1" })), /no request may write/],
      [receiver("other", "file:///x"), /must begin with https/],
      [receiver("other", "https://ops.example/"), /ops has this URL already/],
      [users({ name: "ann", role: "root" }), /unknown role/],
      [users({ name: "no name", role: "viewer" }), /invalid user name/],
      [users({ name: "ann", role: "deployer" }), /needs a stack/],
      [restore("../etc", "n1"), /\.\.\/etc/],
      [restore("/etc", "n1"), /belongs to the node's system/],
      [restore("files", "n2"), /host-n2 is down/],
      [
        OPERATIONS.put(Operation.fromPartial({ ...move("2"), volumes: [{ name: "files" }], toNodeId: "n2" })),
        /host-n2 is down/,
      ],
      [HTTP_SETTINGS.put({ ...httpSettings(sim.view), acmeEmail: "nobody" }), /not an email address/],
      [BACKUP_CONFIGS.put({ ...defaultConfig(sim.now), schedule: "often" }), /schedule/],
      [CLUSTER_PLUGINS.put(ClusterPlugin.fromPartial({ id: "rclone:latest" })), /needs a reference/],
      [OPERATIONS.put(move("1"), ABSENT), /out of sequence/],
      [OPERATIONS.put(move("2"), ABSENT), /is being moved/],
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

  it("pass what was stored before", () => {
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
