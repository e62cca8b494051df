import { CreelError, toGrpc } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  Captured,
  NodeVolumesService,
  type RepositorySnapshot,
  type StandbyStep,
  type Step,
  type StepReport,
  StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Machine } from "./machine.ts";
import type { World } from "./world.ts";

const STEP_MS = 400;
const PRUNE_MS = 10_000;

/** Simulates the nodes' volume steps and the backup repository. A volume's content is its number of writes. */
export class VolumeSteps {
  readonly #world: World;
  /** By `MACHINE/VOLUME`, and for scratch volumes by `MACHINE/VOLUME/OPERATION`. */
  readonly contents = new Map<string, number>();
  readonly snapshots: (RepositorySnapshot & { content: number })[] = [];
  /** The standby action that fails, and the one that hangs. */
  failing: StandbyStep["action"] | undefined;
  hanging: StandbyStep["action"] | undefined;
  /** The standby actions requested so far. */
  readonly standbyActions = new Set<StandbyStep["action"]>();
  /** The size that a backup records for a content; 0 is unknown. */
  bytesOf: (content: number) => number = () => 0;
  /** The stamp that a standby copy records when it captures a volume. */
  stampOf: (volume: string) => number = () => 0;
  /** The stamp of each content that has come from a standby copy. */
  readonly stamps = new Map<number, number | undefined>();
  readonly #generations = new Map<string, number | undefined>();
  #unpacked = 0;
  readonly #versions = new Map<string, number>();
  readonly #installed = new Set<string>();

  constructor(world: World) {
    this.#world = world;
    world.rpc.onListen = (server) => {
      const { machine, clock } = server.process;
      const doStep = ({ request }: { request: Step }, done: (error: unknown, report?: StepReport) => void) =>
        clock.after(request.kind?.$case === "prune" ? PRUNE_MS : STEP_MS, () => {
          if (request.kind?.$case === "standby" && request.kind.value.action === this.hanging) return;
          try {
            done(null, {
              progress: "",
              result: StepResult.fromPartial(this.#do(world.machine(machine), request)),
            });
          } catch (error) {
            done(toGrpc(error));
          }
        });
      server.add(NodeVolumesService, { do: doStep as never }, { do: [NodeRole.NODE_ROLE_MANAGER] });
    };
  }

  #do({ name, engine }: Machine, { kind, operationId, version }: Step): Partial<StepResult> {
    const { contents, snapshots } = this;
    if (version < (this.#versions.get(`${name}/${operationId}`) ?? 0))
      throw new CreelError("conflict", { message: "a later step has begun" });
    this.#versions.set(`${name}/${operationId}`, version);
    const scratch = (volume: string): string => `${name}/${volume}/${operationId}`;
    const remove = (volume: string): void => {
      engine.volumes.delete(volume);
      contents.delete(`${name}/${volume}`);
    };
    const store = (as: RepositorySnapshot | undefined): RepositorySnapshot[] => {
      const content = contents.get(`${name}/${as?.volume}`) ?? 0;
      const id = String(snapshots.length + 1).padStart(8, "0");
      const [time, bytes] = [Math.round(this.#world.time.now), this.bytesOf(content)];
      if (as) snapshots.push({ ...as, id, time, method: "pause", bytes, content });
      return snapshots.slice(-1);
    };
    switch (kind?.$case) {
      case "openRepository":
        return { message: "key" };
      case "listSnapshots":
        return { snapshots };
      case "backUpVolumes":
        return { snapshots: kind.value.volumes.flatMap(({ as }) => store(as)) };
      case "backUpState":
        return { snapshots: store(kind.value.as) };
      case "unpack": {
        const { snapshot, volume } = kind.value;
        contents.set(scratch(volume), snapshots.find(({ id }) => id === snapshot?.id)?.content ?? -1);
        return {};
      }
      case "standby": {
        const { action, volume, copy, generation, offers } = kind.value;
        this.standbyActions.add(action);
        if (action === this.failing) throw new CreelError("conflict", { message: "the disk is full" });
        if (engine.diskCondition === "failed" || (engine.diskCondition !== "ok" && !kind.value.last))
          throw new CreelError("operation_failed", { message: "the disk has failed" });
        if (action === "receive") this.#generations.set(generation, offers[0]?.bytes);
        if (action === "unpack") {
          contents.set(scratch(volume), ++this.#unpacked);
          this.stamps.set(this.#unpacked, this.#generations.get(copy.generation));
        }
        const bytes = this.stampOf(copy.sources[0]?.name ?? "");
        return { ready: true, captured: Captured.fromPartial({ offers: [{ bytes }] }) };
      }
      case "offer": {
        const bytes = contents.get(`${name}/${kind.value.volume}`) ?? 0;
        const at = Math.round(this.#world.time.now);
        return {
          offered: { relayTicket: "", at, bytes, changed: Buffer.alloc(0), allChanged: true, labels: {} },
        };
      }
      case "copy":
        contents.set(scratch(kind.value.volume), kind.value.offered?.bytes ?? -1);
        return {};
      case "install": {
        const { volumes, labels } = kind.value;
        for (const volume of volumes.filter((each) => !this.#installed.has(scratch(each)))) {
          this.#installed.add(scratch(volume));
          engine.createVolume(volume, labels);
          contents.set(`${name}/${volume}`, contents.get(scratch(volume)) ?? -1);
        }
        return { numbers: Object.fromEntries(volumes.map((each) => [each, engine.volumes.get(each) ?? 0])) };
      }
      case "tidy":
        for (const volume of kind.value.uninstall) if (this.#installed.has(scratch(volume))) remove(volume);
        return {};
      case "removeVolume":
        remove(kind.value);
        return {};
      case "release":
        for (const volume of kind.value.volumes) remove(volume.name);
        return {};
      default:
        return {};
    }
  }
}
