import assert from "node:assert/strict";
import { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { Network } from "@creel/shared/gen/cluster/v1/objects.ts";
import { BackupConfig } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import { BACKUP_CONFIG_ID, BACKUP_CONFIGS } from "@creel/shared/kinds/backups";
import { aNode, aServiceSpec, aTaskSpec, putNode } from "../support/specs.ts";
import { Cluster } from "./support.ts";

describe("the cluster's risks", () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
  });
  const risks = (): string[] => {
    const { Healthy, Risks = [] } = cluster.status();
    assert.ok(Healthy, cluster.problems().join());
    // checklist.test.ts has the items that apply to any cluster with a service
    return Risks.filter(({ Kind }) => !["no-alerts", "local-backups"].includes(Kind)).map(
      ({ Kind, Summary, Advice }) => `${Kind}: ${Summary}; ${Advice}`,
    );
  };

  it("include two managers, but not three", () => {
    assert.deepEqual(risks(), []);
    cluster.apply(putNode(aNode("m3")));
    assert.match(risks().join(), /^two-managers: .*; add a third: creel node promote host-\w+$/);
  });

  it("include a service that stays near its memory limit", () => {
    cluster.service("jvm", aServiceSpec("jvm", 1, { task: aTaskSpec({ limits: { memory: 64 << 20 } }) }));
    cluster.run(60_000);
    const { id, nodeId } = cluster.view.recordsOfService("jvm")[0]!;
    const { status, description } = cluster.view.node(nodeId)!;
    cluster.setNode(nodeId, status, { ...description!, highMemoryTasks: { taskIds: [id, "gone"] } });
    assert.match(risks().join(), /^near-memory-limit: jvm stays near its memory limit of 64MiB;/);
  });

  it("include nodes that share a host name", () => {
    const twin = aNode("twin");
    cluster.apply(putNode({ ...twin, description: aNode("w").description }));
    assert.match(risks().join(), /^shared-hostname: 2 nodes have the host name host-w,/);
  });

  it("include a network that overlaps a node's route", () => {
    const network = Network.fromPartial({ id: "shop", spec: { name: "shop", subnet: "10.7.1.0/24" } });
    cluster.apply({ kind: { $case: "putNetwork", value: { network } } });
    const route = (id: string, subnet: string): void => {
      const node = aNode(id);
      cluster.apply(
        putNode({
          ...node,
          description: node.description && { ...node.description, routedSubnets: [subnet] },
        }),
      );
    };
    route("vpn", "10.0.0.0/8");
    assert.deepEqual(risks(), []);
    route("cloud", "10.7.0.0/16");
    assert.match(risks().join(), /^overlapping-network: network shop .* route to 10\.7\.0\.0\/16/);
  });

  it("include data, until backups are set up", () => {
    const mounts = [{ type: "volume", source: "data", target: "/data" }];
    cluster.service("db", aServiceSpec("db", 1, { task: aTaskSpec({ container: { image: "db", mounts } }) }));
    cluster.run(10_000);
    assert.match(risks().join(), /^no-backups: there are no backups of 1 volume: data; .*creel backup init/);
    const config = BackupConfig.fromPartial({
      id: BACKUP_CONFIG_ID,
      repository: { location: "/backups" },
      schedule: "0 3 * * *",
      verifySchedule: "0 4 * * 0",
    });
    cluster.apply(write([BACKUP_CONFIGS.put(config)]));
    assert.deepEqual(risks(), []);
  });

  it("include alerts without a heartbeat", () => {
    const add = (format: AlertReceiver["format"]) =>
      cluster.apply(write([ALERT_RECEIVERS.put(AlertReceiver.fromPartial({ id: format, format }))]));
    add("slack");
    assert.match(risks().join(), /^no-heartbeat: .*creel alert add --heartbeat/);
    add("heartbeat");
    assert.deepEqual(risks(), []);
  });
});
