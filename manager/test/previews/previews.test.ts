import assert from "node:assert/strict";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { OpenPreview, PreviewSettings } from "@creel/shared/gen/cluster/v1/previews.ts";
import { EnvValue } from "@creel/shared/gen/cluster/v1/stack_env.ts";
import { Deploy, type StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { BackupRecord, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { deploymentsOf, stackValue } from "@creel/shared/kinds/deployment";
import { PREVIEW_SETTINGS, PREVIEWS, previewOf, reservingPrefix } from "@creel/shared/kinds/previews";
import { STACK_ENV } from "@creel/shared/kinds/stack-env";
import { STACK_LABEL } from "@creel/shared/stack";
import type { DetectedProblem } from "../../src/diagnostics/causes/problem.ts";
import { aliasNames } from "../../src/dispatcher/aliases.ts";
import { PREVIEW_REMOVAL } from "../../src/features/deployment/previews/removal.ts";
import { Decider } from "../../src/features/operations/alerts/decide.ts";
import { backedUpInstances } from "../../src/features/volume-inventory/instances.ts";
import { removeFromNodes } from "../procedures/support.ts";
import { Cluster, service } from "../stacks/cluster.ts";

const DIGEST = `sha256:${"1".repeat(64)}`;
const HOUR = 3_600_000;
type Spec = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;
type Asked = Partial<OpenPreview>;

const data = (stack: string) => ({ mounts: [{ type: "volume", source: `${stack}_data`, target: "/data" }] });

function specOf(stack: string, { task, labels, ...more }: Spec = {}): ServiceSpec {
  return ServiceSpec.fromPartial({
    name: `${stack}_db`,
    mode: { $case: "replicated", value: { replicas: 1 } },
    labels: { [STACK_LABEL]: stack, ...labels },
    task: {
      ...task,
      container: { image: `${stack}_db:latest@${DIGEST}`, ...data(stack), ...task?.container },
    },
    ...more,
  });
}

describe("previews", () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
  });
  const deploy = (stack: string, preview: Asked | undefined, spec: Spec = {}) => {
    const [labels, value] = [{ [STACK_LABEL]: stack }, stackValue(stack, Buffer.from("key"))];
    const content = {
      services: [{ spec: specOf(stack, spec) } as StackService],
      networks: [{ name: `${stack}_default`, labels }],
      secrets: [{ spec: { name: `${stack}_key`, labels }, value: value.id }],
    };
    const asked = preview && { stack, name: stack, prefix: "p", ...preview };
    const { warnings } = cluster.request(
      "deploy",
      Deploy.fromPartial({ stack, content, values: [value], probation: 0, preview: asked }),
    );
    cluster.run(10_000);
    return { ...deploymentsOf(cluster.view, stack).at(-1), notes: warnings };
  };
  const open = (stack: string, more: Asked = {}) =>
    cluster.request("openPreview", OpenPreview.fromPartial({ stack, name: stack, prefix: "p", ...more }));
  const set = (settings: Partial<PreviewSettings>) =>
    cluster.request("writeObjects", {
      writes: [PREVIEW_SETTINGS.put(PreviewSettings.fromPartial({ id: "previews", ...settings }))],
    });
  const update = (name: string, change: (spec: ServiceSpec) => Partial<ServiceSpec>) => {
    const { id, meta, spec } = cluster.view.serviceByName(name) ?? assert.fail(name);
    return cluster.request("updateService", {
      id,
      version: meta?.version,
      spec: { ...spec, ...change(spec) },
    });
  };
  const names = () => {
    const { view } = cluster;
    return [...view.services(), ...view.secrets(), ...view.networks()].map(({ spec }) => spec.name).sort();
  };

  it("expire after their last deployment, with all their objects and nothing of another stack", async () => {
    deploy("p-kept", undefined);
    const before = names();
    deploy("p-1", { lifetime: HOUR });
    cluster.apply(
      write(
        ["p-1", "p-"].map((stack) =>
          STACK_ENV.put(EnvValue.fromPartial({ id: `${stack}/A`, stack, name: "A" })),
        ),
      ),
    );
    cluster.run(HOUR - 60_000, 600_000);
    assert.equal(deploy("p-1", { lifetime: HOUR }).number, 1, "an unchanged one renews too");
    cluster.run(HOUR - 60_000, 600_000);
    assert.equal(previewOf(cluster.view, "p-1")?.state, "active");
    cluster.run(120_000, 60_000);
    assert.deepEqual(names(), before);

    const record = previewOf(cluster.view, "p-1") ?? assert.fail("the record waits for the nodes");
    assert.deepEqual(
      [record.state, Object.keys(record.nodes), record.images, record.repositories],
      ["removing", ["a", "b", "c"], [`p-1_db:latest@${DIGEST}`], ["p-1_db"]],
    );
    assert.throws(() => deploy("p-1", {}), /is being removed/);
    assert.throws(() => cluster.request("createService", { spec: specOf("p-1") }), /is being removed/);
    cluster.apply(write([PREVIEWS.put({ ...record, nodes: {} })]));
    await removeFromNodes(cluster, PREVIEW_REMOVAL);
    assert.equal(cluster.view.of(PREVIEWS).size, 0);
    assert.equal(reservingPrefix(cluster.view, "p-2"), "p");
    assert.deepEqual(
      cluster.view
        .of(STACK_ENV)
        .list()
        .map(({ id }) => id),
      ["p-/A"],
    );
  });

  it("free their name when the node with their volume has left the cluster", async () => {
    deploy("p-1", {});
    cluster.request("removePreview", "p-1");
    for (const { id } of cluster.view.nodes()) cluster.kill(id);
    cluster.run(HOUR, 600_000);
    assert.throws(() => open("p-1"), /is being removed/);
    for (const { id } of cluster.view.nodes()) cluster.request("removeNode", { id, force: false });
    await removeFromNodes(cluster, PREVIEW_REMOVAL);
    assert.throws(() => deploy("p-1", { mustExist: true }), /was removed while/);
    assert.equal(open("p-1").id, "p-1");
  });

  it("cannot be created from a stack that exists or has leftover data", () => {
    deploy("p-1", undefined);
    assert.throws(() => deploy("p-1", {}), /was not made as a preview.*the service p-1_db/);
    cluster.setVolumes("a", ["p-2_data"]);
    assert.throws(() => open("p-2"), /was not made as a preview.*the volume p-2_data/);
    assert.throws(() => cluster.request("removePreview", "p-1"), /stack p-1 is not a preview/);
    assert.throws(
      () => cluster.request("writeObjects", { writes: [PREVIEWS.remove("p-1")] }),
      /no request may write/,
    );
  });

  it("reject ordinary deployments, other branches and other stacks' services", () => {
    deploy("p-1", {});
    deploy("other", undefined);
    assert.throws(() => deploy("p-1", undefined), /deploy it with --preview/);
    assert.throws(() => open("p-1", { name: "another" }), /is the preview p-1/);
    assert.throws(() => open("p-1", { repositories: ["other_db"] }), /begin with p-1_/);
    assert.throws(() => update("other_db", () => ({ labels: { [STACK_LABEL]: "p-1" } })), /cannot join/);
    assert.throws(() => update("p-1_db", () => ({ labels: {} })), /cannot leave/);
  });

  it("get limits and no reservations, whatever their files or a later update say", () => {
    set({ memory: 64 << 20, maxTasks: 2, maxPreviews: 1, maxLifetime: HOUR });
    const task = { limits: { memory: 8 << 27 }, reservations: { memoryBytes: 1 << 30 } };
    const { state, notes } = deploy("p-1", { lifetime: 2 * HOUR }, { task });
    assert.equal(state, "completed");
    assert.match(notes.join(), /expires after about an hour.*p-1_db gets 64MiB of memory/);
    const limits = () => {
      const { limits, reservations, container } =
        cluster.view.serviceByName("p-1_db")?.spec.task ?? assert.fail();
      const { oomScoreAdj, runOptions } = container;
      return [
        limits?.memory,
        limits?.nanoCpus,
        reservations,
        oomScoreAdj,
        runOptions?.cpuShares,
        runOptions?.memorySwap,
      ];
    };
    assert.deepEqual(limits(), [64 << 20, 1e9, undefined, 1000, 100, undefined]);
    assert.equal(deploy("p-1", {}, { task }).number, 1);
    update("p-1_db", () =>
      specOf("p-1", { task: { container: { runOptions: { cpuShares: 9999, memorySwap: -1 } } } }),
    );
    assert.deepEqual(limits(), [64 << 20, 1e9, undefined, 1000, 100, undefined]);
    assert.throws(
      () => update("p-1_db", () => ({ mode: { $case: "replicated", value: { replicas: 3 } } })),
      /may have 2 tasks/,
    );
    assert.throws(() => open("p-2"), /allows 1 previews/);
    cluster.run(HOUR, 600_000);
    assert.equal(previewOf(cluster.view, "p-1")?.state, "removing");
  });

  it("share nothing with other stacks, unless an admin has labelled it", () => {
    deploy("prod", undefined);
    open("p-1");
    const create = (spec: Spec) => () => cluster.request("createService", { spec: specOf("p-1", spec) });
    const job = { $case: "replicatedJob", value: { maxConcurrent: 1, totalCompletions: 1 } } as const;
    const secrets = [
      { id: cluster.view.secretByName("prod_key")?.id, name: "prod_key", file: { name: "key" } },
    ];
    const cases: [Spec, RegExp][] = [
      [{ endpoint: { ports: [{ targetPort: 80, publishMode: "host" }] } }, /published ports/],
      [{ mode: job, labels: { "creel.schedule": "0 3 * * *" } }, /a schedule/],
      [{ mode: { $case: "global", value: {} } }, /a task on every node/],
      [{ task: { container: data("prod") } }, /the volume prod_data/],
      [
        { task: { container: { mounts: [{ type: "bind", source: "/srv", target: "/srv" }] } } },
        /the host path \/srv/,
      ],
      [{ task: { networks: [{ target: "prod_default" }] } }, /the network prod_default/],
      [{ task: { container: { secrets } } }, /the secret prod_key/],
    ];
    for (const [spec, text] of cases) assert.throws(create(spec), text);
    cluster.request("createNetwork", {
      spec: {
        ...cluster.view.networkByName("prod_default")?.spec,
        name: "mail",
        subnet: "",
        labels: { "creel.stacks": "p-*" },
      },
    });
    assert.match(create({ task: { networks: [{ target: "mail" }] } })().warnings.join(), /expires with it/);
  });

  it("do not take over production's aliases on a shared network", () => {
    deploy("p-1", {});
    const own = cluster.view.networkByName("p-1_default") ?? assert.fail();
    const spec = { ...own.spec, name: "mail", subnet: "", labels: { "creel.stacks": "p-*" } };
    const ids = [own.id, cluster.request("createNetwork", { spec }).id];
    deploy(
      "p-1",
      {},
      { task: { networks: ["p-1_default", "mail"].map((target) => ({ target, aliases: ["api"] })) } },
    );
    const db = cluster.view.serviceByName("p-1_db") ?? assert.fail();
    assert.deepEqual(
      ids.map((id) => aliasNames(cluster.view, db, id)),
      [["api", "api.p-1.stack"], ["api.p-1.stack"]],
    );
  });

  it("have no backups and no alerts", () => {
    deploy("prod", undefined);
    deploy("p-1", {}, { labels: { "creel.backup": "true", "creel.backup.schedule": "0 * * * *" } });
    const { view, now } = cluster;
    assert.deepEqual(
      backedUpInstances(view).map(({ name }) => name),
      ["prod_data"],
    );
    const detected = ["prod", "p-1"].flatMap((stack) =>
      (["stack", "service", "route"] as const).map((Kind) => {
        const Subject = {
          Kind,
          ID: Kind === "stack" ? stack : view.serviceByName(`${stack}_db`)?.id,
          Name: stack,
        };
        const rest = { Kind: "crash-loop", Severity: "critical", Summary: "", since: now, alertDelay: 0 };
        return { ID: `${Kind} ${stack}`, Subject, ...rest, causes: (): string[] => [] } as DetectedProblem;
      }),
    );
    const { begun } = new Decider().decide(view, detected, now);
    assert.deepEqual(
      begun.map(({ id }) => id),
      ["stack prod", "service prod", "route prod"],
    );
  });

  it("start from a backup only where an admin allows it, and not before it is restored", () => {
    cluster.up([service("db", "db:1", { container: data("s") })]);
    const copy = { copyFrom: "s" };
    set({
      copies: [
        { prefix: "q", stack: "s" },
        { prefix: "p", stack: "t" },
      ],
    });
    assert.throws(() => open("p-1", copy), /may not start from the backups of stack s/);
    assert.throws(() => deploy("p-1", copy), /may not start from the backups of stack s/);
    set({ copies: [{ prefix: "p", stack: "s" }] });
    assert.throws(() => deploy("p-1", copy), /stack s has no backup/);
    const last = { id: "4f2a", volume: "s_data", series: "s_data", method: "pause", time: cluster.now };
    cluster.apply(write([BACKUP_RECORDS.put(BackupRecord.fromPartial({ id: "s_data", last }))]));
    const end = (id: string, phase: Phase) => {
      const operation = cluster.view.of(OPERATIONS).get(id) ?? assert.fail(id);
      assert.deepEqual(
        operation.volumes.map(({ name, snapshot }) => [name, snapshot?.id]),
        [["p-1_data", "4f2a"]],
      );
      assert.equal(cluster.view.serviceByName("p-1_db"), undefined);
      cluster.apply(write([OPERATIONS.put({ ...operation, phase, message: "no room" })]));
      cluster.run(10_000);
      return deploymentsOf(cluster.view, "p-1").at(-1);
    };
    assert.equal(deploy("p-1", copy).state, "queued");
    assert.match(end("1", Phase.PHASE_FAILED)?.error ?? "", /could not be copied: no room/);
    assert.equal(deploy("p-1", copy).state, "queued");
    assert.equal(end("2", Phase.PHASE_SUCCEEDED)?.state, "completed");
    assert.equal(deploy("p-1", copy, { labels: { a: "b" } }).state, "completed");
    assert.equal(cluster.view.of(OPERATIONS).size, 2, "its data is its own from then on");
  });
});
