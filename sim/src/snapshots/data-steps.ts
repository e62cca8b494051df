import { CreelError, newId, toGrpc } from "@creel/shared";
import type { Generation, LineageStep } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import {
  Captured,
  type Install,
  NodeVolumesService,
  type Prune,
  type RepositorySnapshot,
  type StandbyStep,
  type Step,
  type StepReport,
  StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { advanced, headOf, newLineage, withGeneration } from "@creel/shared/lineage";
import { hasShrunk } from "@creel/shared/shrink";
import { REPLACED_LABEL } from "@creel/shared/volume-mounts";
import type { Machine } from "../machine.ts";
import type { World } from "../world.ts";
import { type Data, type DataDisk, emptyDisk, type StoredGeneration } from "./data-disk.ts";

const STEP_MS = 300;
const BYTES_PER_WRITE = 1 << 20;

type Result = Partial<StepResult>;

/** The context of a step. `written` is lost when the daemon stops. */
interface Node {
  machine: Machine;
  disk: DataDisk;
  now: number;
  written: Map<string, Generation>;
}

const missing = (what: string): CreelError =>
  new CreelError("operation_failed", { message: `${what} is missing` });
const sizeOf = ({ writes }: Data): number => writes.length * BYTES_PER_WRITE;

/**
 * Simulates the nodes' volume steps and the backup repository, for services with one volume. The steps store and
 * delete like worker/src/volumes; the managers run their real code.
 */
export class DataSteps {
  readonly disks = new Map<Machine, DataDisk>();
  repository: (RepositorySnapshot & { data: Data })[] = [];
  /** Wraps each step. */
  observe: (step: Step, run: () => Result) => Result = (_, run) => run();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
    for (const machine of world.machines) this.disks.set(machine, emptyDisk());
    world.rpc.onListen = (server) => {
      const { machine: name, clock } = server.process;
      const [machine, written] = [world.machine(name), new Map<string, Generation>()];
      const doStep = ({ request }: { request: Step }, done: (error: unknown, report?: StepReport) => void) =>
        clock.after(STEP_MS, () => {
          const node = { machine, written, disk: this.diskOf(machine), now: Math.floor(clock.now()) };
          try {
            const result = this.observe(request, () => this.#do(node, request));
            done(null, { progress: "", result: StepResult.fromPartial(result) });
          } catch (error) {
            done(toGrpc(error));
          }
        });
      server.add(NodeVolumesService, { do: doStep as never }, { do: [NodeRole.NODE_ROLE_MANAGER] });
    };
  }

  diskOf(machine: Machine): DataDisk {
    return this.disks.getOrInsertComputed(machine, emptyDisk);
  }

  /** A volume that the engine has just created is empty. */
  volume(machine: Machine, name: string): Data {
    if (!machine.engine.volumes.has(name)) throw missing(`volume ${name}`);
    const create = (): Data => ({ writes: [], lineage: newLineage(Math.floor(this.#world.time.now)) });
    return this.diskOf(machine).volumes.getOrInsertComputed(name, create);
  }

  #do(node: Node, { kind, operationId }: Step): Result {
    const { machine, disk, now } = node;
    switch (kind?.$case) {
      case "openRepository":
        return { message: "key" };
      case "listSnapshots":
        return { snapshots: this.repository };
      case "backUpVolumes":
        return {
          snapshots: kind.value.volumes.map(({ as }) =>
            this.#store(as, this.volume(machine, as.volume), now),
          ),
        };
      case "backUpState":
        return { snapshots: [this.#store(kind.value.as, { writes: [], lineage: newLineage(0) }, now)] };
      case "prune":
        return this.#prune(kind.value);
      case "unpack": {
        const found = this.repository.find(({ id }) => id === kind.value.snapshot.id);
        if (!found) throw missing("the snapshot");
        disk.scratch.set(`${operationId}/${kind.value.volume}`, structuredClone(found.data));
        return {};
      }
      case "install":
        return this.#install(node, kind.value, operationId);
      case "tidy":
        for (const key of disk.scratch.keys())
          if (key.startsWith(`${operationId}/`)) disk.scratch.delete(key);
        return {};
      case "lineage":
        return this.#lineage(node, kind.value);
      case "acceptPlace":
        if (machine.engine.volumes.has(kind.value.name))
          this.volume(machine, kind.value.name).lineage.chosenAt = now;
        return {};
      case "keptCopy":
        return this.#keptCopy(node, kind.value.action, kind.value.name);
      case "removeVolume":
        return this.#keptCopy(node, "remove", kind.value);
      case "standby":
        return this.#standby(node, kind.value, operationId);
      default:
        return {};
    }
  }

  #store(as: RepositorySnapshot, data: Data, time: number): RepositorySnapshot {
    const snapshot = { ...as, id: newId(this.#world.random), time, method: "pause", bytes: sizeOf(data) };
    this.repository.push({ ...snapshot, data: structuredClone(data) });
    return snapshot;
  }

  #prune({ keep, spared }: Prune): Result {
    const snapshots = this.repository;
    const bySeries = Map.groupBy(snapshots, ({ series }) => series);
    this.repository = snapshots.filter(
      (each) =>
        !keep || spared.includes(each.series) || bySeries.get(each.series)?.slice(-keep.last).includes(each),
    );
    return { snapshots };
  }

  #install(node: Node, { volumes, suffix, take, labels }: Install, operationId: string): Result {
    const { machine, disk, now } = node;
    const { engine } = machine;
    const kept: Record<string, string> = {};
    for (const [name, source] of Object.entries(take)) {
      this.#put(machine, name, this.volume(machine, source), labels[REPLACED_LABEL]);
      this.#keptCopy(node, "remove", source);
    }
    for (const name of volumes) {
      const [data, old] = [disk.scratch.get(`${operationId}/${name}`), disk.volumes.get(name)];
      if (data && old?.writes.length) this.#put(machine, `${name}.${suffix}`, old, name);
      if (data) this.#put(machine, name, { ...data, lineage: { ...data.lineage, chosenAt: now } });
      else if (!old) throw missing("the new copy");
      disk.scratch.delete(`${operationId}/${name}`);
      if (engine.volumes.has(`${name}.${suffix}`)) kept[name] = `${name}.${suffix}`;
    }
    return {
      kept,
      numbers: Object.fromEntries(volumes.map((each) => [each, engine.volumes.get(each) ?? 0])),
    };
  }

  #put(machine: Machine, name: string, data: Data, original?: string): void {
    machine.engine.createVolume(name, original ? { [REPLACED_LABEL]: original } : {});
    this.diskOf(machine).volumes.set(name, data);
  }

  #lineage({ machine, now, written }: Node, { places, advance, isFinal }: LineageStep): Result {
    const lineages = places.map(({ name, known }) => {
      const data = this.volume(machine, name);
      const next = { now, known, written: written.get(name), branch: newId(this.#world.random).slice(0, 10) };
      if (advance) data.lineage = { ...advanced(data.lineage, next), isFinal };
      if (advance) written.set(name, headOf(data.lineage));
      return [name, data.lineage];
    });
    return { lineages: Object.fromEntries(lineages) };
  }

  #keptCopy({ machine, disk }: Node, action: string, name: string): Result {
    const data = disk.volumes.get(name);
    if (action === "measure")
      return {
        measured: data && {
          bytes: sizeOf(data),
          isEmpty: data.writes.length === 0,
          ancestor: data.lineage.isFinal ? headOf(data.lineage) : undefined,
        },
      };
    disk.volumes.delete(name);
    machine.engine.volumes.delete(name);
    return {};
  }

  #standby(node: Node, step: StandbyStep, operationId: string): Result {
    const { machine, disk, now } = node;
    const { copy } = step;
    const name = copy.sources[0]?.name ?? "";
    switch (step.action) {
      case "capture": {
        const version = newId(this.#world.random);
        disk.mirrors.set(name, { ...structuredClone(this.volume(machine, name)), version });
        return { captured: Captured.fromPartial({ version, offers: [{ at: now, relayTicket: version }] }) };
      }
      case "version":
        return { message: disk.mirrors.get(name)?.version ?? "" };
      case "receive":
        return this.#receive(disk, step);
      case "prune":
        return prune(disk, copy);
      case "list":
        return {
          held: [...disk.standby].flatMap(([id, all]) => completeIn(all).map((each) => ({ ...each, id }))),
        };
      case "measure": {
        const data = complete(disk, copy);
        return data ? { measured: { bytes: sizeOf(data) }, numbers: { [name]: sizeOf(data) } } : {};
      }
      case "compare": {
        const bytes = step.sizes[name] ?? 0;
        const isShrunk = hasShrunk(bytes, sizeOf(this.volume(machine, name)), []);
        return { shrink: isShrunk ? { name, bytes, startedEmpty: false } : undefined };
      }
      case "unpack": {
        const [data, generation] = [complete(disk, copy), copy.sources[0]?.lineage];
        if (!data) throw missing("the standby copy");
        const lineage = generation ? withGeneration(data.lineage, generation) : data.lineage;
        disk.scratch.set(`${operationId}/${name}`, structuredClone({ writes: data.writes, lineage }));
        return {};
      }
      case "set-aside": {
        const data = complete(disk, copy);
        if (data) this.#put(machine, `${name}.standby-${copy.id}`, structuredClone(data), name);
        return {};
      }
      default:
        return {};
    }
  }

  #receive(disk: DataDisk, { copy, generation, next, offers }: StandbyStep): Result {
    const name = copy.sources[0]?.name ?? "";
    const source = this.#world.machines.find(({ id, isRunning }) => id === copy.sourceNodeId && isRunning);
    const mirror = source && this.diskOf(source).mirrors.get(name);
    if (!mirror || !next || mirror.version !== offers[0]?.relayTicket) throw missing("the offer");
    const last = complete(disk, copy);
    const stored = { ...structuredClone(mirror), record: next, isPending: true };
    disk.standby.getOrInsert(copy.id, new Map()).set(generation, stored);
    const isShrunk = last && hasShrunk(sizeOf(last), sizeOf(mirror), []);
    return {
      numbers: { [name]: sizeOf(mirror) },
      shrink: isShrunk ? { name, bytes: sizeOf(last), startedEmpty: false } : undefined,
    };
  }
}

function completeIn(generations: Map<string, StoredGeneration> | undefined): StandbyCopy[] {
  return [...(generations?.values() ?? [])].flatMap(({ isPending, record }) => (isPending ? [] : record));
}

/** Mirrors `completeGeneration` of worker/src/volumes/standby/store.ts. */
function complete(
  { standby }: DataDisk,
  { id, generation, keptGeneration = "" }: StandbyCopy,
): StoredGeneration | undefined {
  const all = standby.get(id);
  const [found, kept] = [all?.get(generation), all?.get(keptGeneration)];
  if (!found?.isPending) return found;
  if (kept) standby.set(keptGeneration, new Map([[keptGeneration, kept]]));
  found.isPending = false;
  standby.set(id, new Map([[generation, found]]));
  return found;
}

function prune(disk: DataDisk, copy: StandbyCopy): Result {
  const ready = complete(disk, copy) !== undefined;
  const all = disk.standby.get(copy.id);
  const held = ready || copy.sources.length === 0 ? [] : completeIn(all);
  const kept = ready ? copy.generation : held[0]?.generation;
  for (const generation of all?.keys() ?? []) if (generation !== kept) all?.delete(generation);
  return { ready, held };
}
