// A database's volumes, the records of their copies, and nodes that answer the leader's steps.
import assert from "node:assert/strict";
import { CreelError, createLogger } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { type Generation, type Lineage, Rewind } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { KeptCopy, StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import {
  BackupConfig,
  BackupRecord,
  Operation,
  Phase,
  Recovery,
  type Step,
  StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { type WithMeta, write } from "@creel/shared/kind";
import {
  BACKUP_CONFIG_ID,
  BACKUP_CONFIGS,
  BACKUP_RECORDS,
  LOG_STREAMS,
  OPERATIONS,
  RECOVERIES,
  REWINDS,
} from "@creel/shared/kinds/backups";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { newLineage, withGeneration } from "@creel/shared/lineage";
import { instancesNamed } from "../../src/features/volume-inventory/instances.ts";
import type { VolumeInstance } from "../../src/features/volume-inventory/volume-instance.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import type { ChangeSet, StoreView } from "../../src/state/store/mod.ts";
import { HandClock } from "./hand-clock.ts";
import { Sim } from "./sim.ts";
import { aNode, aServiceSpec, aTaskSpec, putNode } from "./specs.ts";

/** The fields of a message that a test cares about. */
export type Fields<Codec extends { fromPartial(fields: never): unknown }> = NonNullable<
  Parameters<Codec["fromPartial"]>[0]
>;
type StepKind = NonNullable<Step["kind"]>;

/** Each generation begins a second after the last. */
export const generation = (number: number): Generation => ({
  origin: 1,
  branch: "a",
  number,
  time: number * 1000,
});
export const lineageAt = (number: number, chosenAt = 0): Lineage =>
  withGeneration({ ...newLineage(1), chosenAt }, generation(number));

/** The service `db` runs on n1. n2 and the manager n3 are empty. */
export class DataCluster {
  readonly sim = new Sim();
  readonly clock = new HandClock();
  /** The steps that nodes have received, such as `n2 standby prune`. */
  readonly steps: string[] = [];
  /** The lineage of each volume and directory. */
  lineage: Lineage | undefined = lineageAt(9);
  /** Runs during each step. Its result overrides the node's usual answer. */
  onStep: (step: StepKind, nodeId: string) => Fields<typeof StepResult> | undefined = () => undefined;
  readonly context: ControllerContext;

  constructor(mounts = ["data"], labels: Record<string, string> = {}) {
    const { sim, clock } = this;
    sim.cluster();
    sim.nodes("n1");
    this.run("db", undefined, mounts, labels);
    sim.nodes("n2");
    sim.apply(putNode(aNode("n3", { manager: Node.fromPartial({ manager: { addr: "n3:2377" } }).manager })));
    const open = (_service: unknown, _address: string, { nodeId }: { nodeId: string }) => ({
      calls: { do: ({ kind }: Step) => [{ result: this.#answer(kind ?? assert.fail(), nodeId) }] },
      [Symbol.dispose]() {},
    });
    const propose = async (actions: Action[]) => {
      const [refusal] = sim.apply(...actions).refusals;
      if (refusal) throw new CreelError(refusal.code as "out_of_sequence");
    };
    const [signal, logger] = [new AbortController().signal, createLogger("silent")];
    const parts = {
      view: () => sim.view,
      peers: { open },
      random: sim.random,
      propose,
      clock,
      signal,
      logger,
    };
    this.context = parts as unknown as ControllerContext;
  }

  get view(): StoreView {
    return this.sim.view;
  }

  /** Runs a service on this node, or on any. A mount is a volume's name or a path, with `:ro` if it is only read. */
  run(
    name: string,
    nodeId: string | undefined,
    sources: string[],
    labels: Record<string, string> = {},
  ): void {
    const mounts = sources.map((each, i) => {
      const [source = "", mode] = each.split(":");
      return {
        type: source.startsWith("/") ? "bind" : "volume",
        source,
        target: `/${i}`,
        readOnly: mode === "ro",
      };
    });
    const placement = { constraints: nodeId ? [`node.id==${nodeId}`] : [] };
    const task = aTaskSpec({ container: { image: "postgres", mounts }, placement });
    this.sim.service(name, aServiceSpec(name, 1, { labels: { "creel.backup": "true", ...labels }, task }));
    this.settle();
  }

  /** Lets tasks start and stop. */
  settle(): void {
    this.sim.run(4_000);
    this.clock.jump(this.sim.now - this.clock.now());
  }

  /** Only the time changes. */
  wait(ms: number): void {
    this.sim.now += ms;
    this.clock.advance(ms);
  }

  removeService(name = "db"): void {
    this.sim.apply({ kind: { $case: "removeService", value: name } });
    this.settle();
  }

  removeNode(id: string): void {
    this.sim.apply({ kind: { $case: "removeNode", value: id } });
  }

  instance(name = "data"): VolumeInstance {
    return instancesNamed(this.view, name)[0] ?? assert.fail(`there is no ${name}`);
  }

  write(...writes: ObjectWrite[]): ChangeSet {
    return this.sim.apply(write(writes));
  }

  /** A copy on n2 of generation 5 of these volumes of n1. */
  copyOf(names = ["data"], fields: Fields<typeof StandbyCopy> = {}): StandbyCopy {
    const createdAt = (name: string) =>
      instancesNamed(this.view, name).find((each) => each.nodeId === "n1")?.createdAt;
    const sources = names.map((name) => ({ name, createdAt: createdAt(name), lineage: generation(5) }));
    const place = { id: "copy", sourceNodeId: "n1", nodeId: "n2" };
    return StandbyCopy.fromPartial({ ...place, sources, generation: "g5", time: 5_500, ...fields });
  }

  standby(...args: Parameters<DataCluster["copyOf"]>): WithMeta<StandbyCopy> {
    const copy = this.copyOf(...args);
    this.write(STANDBY_COPIES.put(copy));
    return this.view.of(STANDBY_COPIES).get(copy.id) ?? assert.fail();
  }

  /** A kept copy of `data` on n2. Without a name, it is a standby copy. */
  keep(id: string, fields: Fields<typeof KeptCopy> = {}): void {
    const { originals = ["data"], nodeId = "n2", time = 5_500 } = fields;
    const standby = fields.name ? undefined : this.copyOf(originals, { id, generation: id, nodeId, time });
    const usual = { id, nodeId, originals, time, standby, reason: "newer", bytes: 1 } as const;
    this.write(KEPT_COPIES.put(KeptCopy.fromPartial({ ...usual, ...fields })));
  }

  /** By default, a restore of `data` from n1 to n2 that has just succeeded. */
  operation(fields: Fields<typeof Operation> = {}): ChangeSet {
    const usual = {
      ...{
        id: `${this.view.of(OPERATIONS).size + 1}`,
        kind: "restore" as const,
        fromNodeId: "n1",
        toNodeId: "n2",
      },
      ...{
        phase: Phase.PHASE_SUCCEEDED,
        phaseSince: this.sim.now,
        volumes: [{ name: "data", toCreatedAt: 1 }],
      },
    };
    return this.write(OPERATIONS.put(Operation.fromPartial({ ...usual, ...fields })));
  }

  beginRestore(name = "data"): void {
    this.operation({ phase: Phase.PHASE_WAITING, volumes: [{ name }] });
  }

  /** Records that a volume of n1 lacks the writes that its backup has until 5,500. */
  rewind(fields: Fields<typeof Rewind> = {}): ChangeSet {
    const { name = "data", nodeId = "n1" } = fields;
    const usual = { id: `${nodeId} ${name}`, name, nodeId, newerTime: 5_500, source: "backup" } as const;
    return this.write(REWINDS.put(Rewind.fromPartial({ ...usual, ...fields })));
  }

  backupRecord(fields: Fields<typeof BackupRecord>): ChangeSet {
    return this.write(BACKUP_RECORDS.put(BackupRecord.fromPartial({ id: "data", ...fields })));
  }

  walStream(fields: Fields<typeof LogStream> = {}): LogStream {
    const usual = {
      id: "data",
      volume: "data",
      nodeId: "n1",
      receiverId: "n2",
      chain: { id: "a", layout: {} },
    };
    const stream = LogStream.fromPartial({ ...usual, ...fields });
    this.write(LOG_STREAMS.put(stream));
    return stream;
  }

  repository(keyId = "key"): ChangeSet {
    return this.write(
      BACKUP_CONFIGS.put(BackupConfig.fromPartial({ id: BACKUP_CONFIG_ID, repository: { keyId } })),
    );
  }

  /** Makes this a cluster that was restored from a backup of its state. */
  recover(fields: Fields<typeof Recovery>): void {
    this.write(RECOVERIES.put(Recovery.fromPartial({ id: BACKUP_CONFIG_ID, writer: "new", ...fields })));
  }

  #answer(step: StepKind, nodeId: string): StepResult {
    this.steps.push([nodeId, step.$case, Object(step.value).action].join(" ").trim());
    const { lineage } = this;
    const places = step.$case === "lineage" && lineage ? step.value.places : [];
    const lineages = Object.fromEntries(places.map(({ name }) => [name, lineage]));
    return StepResult.fromPartial({ lineages, measured: { bytes: 1 }, ...this.onStep(step, nodeId) });
  }
}
