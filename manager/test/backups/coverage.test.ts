import assert from "node:assert/strict";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { DashboardLogin } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import { type Cluster, RootCa, VolumeFacts } from "@creel/shared/gen/cluster/v1/objects.ts";
import { StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { type User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import {
  BackupRecord,
  Operation,
  Recovery,
  RepositorySnapshot,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIG_ID, BACKUP_CONFIGS, BACKUP_RECORDS, RECOVERIES } from "@creel/shared/kinds/backups";
import { DASHBOARD_LOGINS } from "@creel/shared/kinds/dashboard";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { DIRECTORY_ID, USERS } from "@creel/shared/kinds/users";
import { STACK_LABEL } from "@creel/shared/stack";
import { backupStatus } from "../../src/features/data/backups/describe.ts";
import { restoreOf } from "../../src/features/data/backups/restore.ts";
import { nextExtraBackupTime, stateDigest } from "../../src/features/data/backups/schedule.ts";
import { mustWaitFor } from "../../src/features/data/volume-operations/controller.ts";
import {
  configIn,
  defaultConfig,
  requireConfig,
} from "../../src/features/volume-inventory/backup-settings.ts";
import { instancesNamed } from "../../src/features/volume-inventory/instances.ts";
import { dumpOf, isWholeDump } from "../../src/features/volume-inventory/labels.ts";
import { backupsOf } from "../../src/features/volume-inventory/operations.ts";
import { detectDuplicateCluster } from "../../src/features/volume-inventory/recovery.ts";
import { putCluster } from "../../src/orchestration/loops/actions.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aSecret, aServiceSpec, aTaskSpec, putNode, putSecret } from "../support/specs.ts";
import { catalogOf } from "./catalog.ts";

const [MINUTE, HOUR] = [60_000, 3_600_000];
const volume = (source: string, more = {}) => ({ type: "volume", source, target: `/${source}`, ...more });
const bind = (source: string, more = {}) => ({ type: "bind", source, target: source, ...more });
const IN_STACK = { [STACK_LABEL]: "shop" };

function cluster(): Sim {
  const sim = new Sim();
  sim.now = Date.parse("2027-01-01T12:00:00Z");
  sim.cluster();
  sim.nodes("n1");
  sim.apply(write([BACKUP_CONFIGS.put(defaultConfig(sim.now))]));
  return sim;
}

function service(sim: Sim, name: string, mounts: object[], labels: Record<string, string> = {}): void {
  sim.service(
    name,
    aServiceSpec(name, 1, { labels, task: aTaskSpec({ container: { image: "whoami:1", mounts } }) }),
  );
  sim.run(10_000);
}

const record = (sim: Sim, fields: Parameters<typeof BackupRecord.fromPartial>[0]) =>
  sim.apply(write([BACKUP_RECORDS.put(BackupRecord.fromPartial(fields))]));
const moments = (sim: Sim) =>
  backupsOf(sim.view, []).flatMap(({ volumes }) =>
    volumes.length > 0 ? volumes.map(({ name }) => name).join() : [],
  );
const problems = (sim: Sim, now = sim.now) => backupStatus(sim.view, now).Problems;

describe("backup coverage", () => {
  it("includes each volume and data directory, grouped by writer, regardless of a reader's label", () => {
    const sim = cluster();
    service(sim, "db", [volume("data"), volume("wal")]);
    const bound = volume("bound", { volumeOptions: { type: "none", o: "bind", device: "/srv/bound/" } });
    service(sim, "app", [volume("uploads"), bind("/srv/shop"), bind("/srv/shop/part"), bound], IN_STACK);
    service(sim, "proxy", [volume("uploads", { readOnly: true })], { "creel.backup": "false" });
    assert.deepEqual(moments(sim), ["data,wal", "uploads,/srv/bound,/srv/shop"]);
    assert.deepEqual(problems(sim), []);
  });

  it("includes read-only paths in the stack's project, and lists other read-only paths", () => {
    const sim = cluster();
    const paths = [".", "./site", "./data"].map((path) => ({ path, nodePath: `/srv/shop${path.slice(1)}` }));
    const read = ["/srv/shop", "/srv/shop/site", "/mnt/films", "/etc/localtime"].map((path) =>
      bind(path, { readOnly: true }),
    );
    service(sim, "app", [bind("/srv/shop/data"), ...read], IN_STACK);
    sim.apply(write([STACK_RECORDS.put(StackRecord.fromPartial({ id: "shop", paths }))]));
    assert.deepEqual(moments(sim), ["/srv/shop/data", "/srv/shop/site"]);
    const named = backupStatus(sim.view, sim.now).Places?.filter(({ NotBackedUp }) =>
      /only read it/.test(NotBackedUp),
    );
    assert.deepEqual([named?.map(({ Name }) => Name), problems(sim)], [["/srv/shop", "/mnt/films"], []]);
  });

  it("omits a lost read-only directory that another node has, unless a recovery still has to restore it", () => {
    const sim = cluster();
    const home = { nodeId: "gone", hostname: "old", engineId: "disk" };
    const last = { volume: "/srv/site", hostname: "old" };
    service(sim, "web", [bind("/srv/site", { readOnly: true })], { "creel.backup": "true" });
    record(sim, { id: "/srv/site@old", home, last });
    const states = () => instancesNamed(sim.view, "/srv/site").map(({ state }) => state);
    assert.deepEqual(states(), ["present"]);
    sim.apply(write([RECOVERIES.put(Recovery.fromPartial({ id: BACKUP_CONFIG_ID, writer: "new" }))]));
    assert.deepEqual(states(), ["node removed", "present"]);
  });

  it("reports gaps as problems, unless a label excludes the data", () => {
    const sim = cluster();
    const nfs = volume("shared", { volumeOptions: { type: "nfs", device: ":/share" } });
    const mounts = [nfs, bind("/etc"), bind("/var/run/docker.sock"), { type: "tmpfs", target: "/tmp" }];
    service(sim, "app", mounts, IN_STACK);
    assert.deepEqual(problems(sim), [
      "shared of app is not backed up: its data is on :/share",
      "/etc of app is not backed up: it is a system directory of the node",
    ]);
    service(sim, "app", mounts, { ...IN_STACK, "creel.backup.exclude": "/shared, /etc/" });
    assert.deepEqual([problems(sim), backupStatus(sim.view, sim.now).Places?.length], [[], 4]);
  });

  it("leaves out an external volume that a driver or a device stores, and reports it as a gap", () => {
    const sim = cluster();
    service(sim, "app", [volume("data"), volume("external")], IN_STACK);
    const { status, description } = sim.view.node("n1")!;
    const volumeFacts = VolumeFacts.fromPartial({ withDriver: ["external"] });
    sim.setNode("n1", status, { ...description!, volumeFacts });
    assert.deepEqual(moments(sim), ["data"]);
    assert.match(
      problems(sim).join("\n"),
      /^external of app is not backed up: a driver or a device has its data[^\n]*$/,
    );
    service(sim, "app", [volume("data"), volume("external")], { "creel.backup.exclude": "/external" });
    assert.deepEqual(problems(sim), []);
  });

  it("treats an external volume with o=bind like its directory", () => {
    const sim = cluster();
    service(sim, "app", [volume("music")], IN_STACK);
    const bindTo = (music: string) => {
      const { status, description } = sim.view.node("n1")!;
      const volumeFacts = VolumeFacts.fromPartial({ withDriver: ["music"], directories: { music } });
      sim.setNode("n1", status, { ...description!, volumeFacts });
      return [moments(sim), problems(sim)];
    };
    assert.deepEqual(bindTo("/srv/music"), [["music"], []]);
    assert.deepEqual(bindTo("/etc"), [
      [],
      ["music of app is not backed up: it is a system directory of the node"],
    ]);
  });

  it("does not rely on a dump if another service uses part of the volume", () => {
    const sim = cluster();
    const isWhole = () => {
      const { services } = instancesNamed(sim.view, "data")[0]!;
      return isWholeDump(dumpOf(services, "data")!, services, "data");
    };
    service(sim, "db", [volume("data")], { "creel.backup.dump": "a", "creel.backup.restore": "b" });
    service(sim, "reader", [volume("data", { readOnly: true })]);
    assert.equal(isWhole(), true);
    service(sim, "app", [volume("data", { subpath: "uploads" })]);
    assert.equal(isWhole(), false);
  });
});

describe("backup scheduling", () => {
  it("marks a backup as overdue three hours after its scheduled time", () => {
    const sim = cluster();
    service(sim, "db", [volume("data")]);
    for (const id of ["data", "@cluster"]) record(sim, { id, last: { time: sim.now } });
    assert.deepEqual(problems(sim, sim.now + 17 * HOUR), []);
    assert.match(
      problems(sim, sim.now + 19 * HOUR)[0]!,
      /^the backup of volume data is overdue: the last one is from 2027-01-01 12:00/,
    );
  });

  it("retries a failed backup with backoff, and honors a schedule label", () => {
    const sim = cluster();
    service(sim, "db", [volume("data")]);
    const wait = () =>
      nextExtraBackupTime(sim.view, configIn(sim.view)!, instancesNamed(sim.view, "data")[0])! - sim.now;
    const waits = [1, 2, 30].map((count) => {
      record(sim, { id: "data", failure: { at: sim.now, count } });
      return wait();
    });
    assert.deepEqual(waits, [5 * MINUTE, 10 * MINUTE, 4 * HOUR]);
    service(sim, "db", [volume("data", { volumeLabels: { "creel.backup.schedule": "0 * * * *" } })]);
    record(sim, { id: "data", last: { time: sim.now } });
    assert.equal(sim.now + wait(), Date.parse("2027-01-01T13:00:00Z"));
  });

  it("the state is due again after a deployment or a new volume", () => {
    const sim = cluster();
    const isDue = () => nextExtraBackupTime(sim.view, requireConfig(sim.view), undefined) !== undefined;
    const deployment = Deployment.fromPartial({ id: "shop/1", stack: "shop", state: "completed" });
    for (const change of [
      () => service(sim, "db", [volume("data")]),
      () => sim.apply(write([DEPLOYMENTS.put(deployment)])),
    ]) {
      record(sim, { id: "@cluster", covers: stateDigest(sim.view) });
      assert.equal(isDue(), false);
      change();
      assert.equal(isDue(), true);
    }
  });

  it("the state is due again when access is taken away, but not when somebody logs in", () => {
    const sim = cluster();
    const isDue = () => nextExtraBackupTime(sim.view, requireConfig(sim.view), undefined) !== undefined;
    const users = (...users: Partial<User>[]) =>
      write([USERS.put(UserDirectory.fromPartial({ id: DIRECTORY_ID, users }))]);
    const login = (fields: Partial<DashboardLogin> = {}) =>
      write([DASHBOARD_LOGINS.put(DashboardLogin.fromPartial({ id: "l1", user: "ci", ...fields }))]);
    const changeCluster = (fields: Partial<Cluster>) => putCluster({ ...sim.view.cluster(), ...fields });
    const changeRoot = (fields: Partial<RootCa>) =>
      changeCluster({ rootCa: RootCa.fromPartial({ ...sim.view.cluster().rootCa, ...fields }) });
    const ci = { name: "ci", role: "deployer", stacks: ["shop", "blog"], fingerprint: "1" } as Partial<User>;
    const secret = aSecret("token");
    sim.apply(users(ci, { name: "eve" }), login(), putNode(aNode("spare")), putSecret(secret));
    record(sim, { id: "@cluster", covers: stateDigest(sim.view) });
    sim.apply(login({ lastLoginAt: 1, sessions: [{ hash: "h", expiresAt: 2 }] }));
    assert.equal(isDue(), false);
    const changes: Record<string, () => Action> = {
      "a removed user": () => users(ci),
      "a revoked stack": () => users({ ...ci, stacks: ["shop"] }),
      "a replaced certificate": () => users({ ...ci, stacks: ["shop"], fingerprint: "2" }),
      "a removed login": () => write([DASHBOARD_LOGINS.remove("l1")]),
      "the workers' token": () => changeRoot({ workerToken: "new" }),
      "the managers' token": () => changeRoot({ managerToken: "new" }),
      "the root CA": () => changeRoot({ certificate: Buffer.from("new") }),
      "the unlock key": () => changeCluster({ unlockKey: "new" }),
      "a rotated secret": () => putSecret({ ...secret, revision: secret.revision + 1 }),
      "a removed node": () => ({ kind: { $case: "removeNode", value: "spare" } }),
    };
    for (const [name, change] of Object.entries(changes)) {
      record(sim, { id: "@cluster", covers: stateDigest(sim.view) });
      assert.equal(isDue(), false, name);
      sim.apply(change());
      assert.equal(isDue(), true, name);
    }
  });

  it("neither a backup nor a restore waits for a verification", () => {
    const of = (kind: Operation["kind"]) => Operation.fromPartial({ kind, volumes: [{ name: "data" }] });
    const waits = (["backup", "restore", "prune", "verify"] as const).map((kind) =>
      mustWaitFor(of(kind), of("verify")),
    );
    assert.deepEqual(waits, [false, false, true, true]);
  });
});

describe("a cluster that was restored", () => {
  function restored(): Sim {
    const sim = cluster();
    const recovery = { id: BACKUP_CONFIG_ID, writer: "new", ancestors: [{ writer: "", until: sim.now }] };
    sim.apply(write([RECOVERIES.put(Recovery.fromPartial(recovery))]));
    return sim;
  }

  it("owns the original cluster's snapshots only up to the recovery, and detects later ones", () => {
    const sim = restored();
    const snapshot = (id: string, writer: string, time: number) =>
      RepositorySnapshot.fromPartial({
        id,
        writer,
        time,
        series: "data",
        volume: "data",
        clusterId: sim.view.cluster().id,
      });
    const all = [snapshot("before", "", sim.now - HOUR), snapshot("drill", "other", sim.now - MINUTE)];
    assert.equal(detectDuplicateCluster(sim.view, all, sim.now), undefined);
    all.push(snapshot("after", "", sim.now + MINUTE));
    service(sim, "db", [volume("data")]);
    assert.equal(
      restoreOf(sim.view, { Volume: "data" }, catalogOf(sim, all), sim.now).snapshot?.id,
      "before",
    );
    assert.match(
      detectDuplicateCluster(sim.view, all, sim.now + HOUR)!.message,
      /^backup after .* another cluster with this id/,
    );
    assert.equal(detectDuplicateCluster(sim.view, all, sim.now + 100 * HOUR), undefined);
  });

  it("starts no task without the data of its folder", () => {
    const sim = restored();
    const home = { nodeId: "gone", hostname: "old", engineId: "disk" };
    record(sim, { id: "/srv/shop@old", home, last: { volume: "/srv/shop", hostname: "old" } });
    service(sim, "app", [bind("/srv/shop")], IN_STACK);
    service(sim, "reader", [bind("/srv/shop", { readOnly: true })], IN_STACK);
    assert.deepEqual(sim.perNode("reader").n1, undefined);
    assert.match(
      sim.view.recordsOfService("app")[0]!.err,
      /was on old: restore its backup with creel backup restore \/srv\/shop/,
    );
    sim.apply(write([BACKUP_RECORDS.remove("/srv/shop@old")]));
    sim.run(10_000);
    assert.deepEqual(sim.perNode("app"), { n1: 1 });
  });
});
