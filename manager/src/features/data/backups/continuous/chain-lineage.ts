import type { LogOffered, LogReceived, LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Generation } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { writeIfAny } from "@creel/shared/kind";
import { headOf } from "@creel/shared/lineage";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { replacementOf } from "../../../../state/locations/mod.ts";
import type { VolumeInstance } from "../../../volume-inventory/volume-instance.ts";
import { checkLineage } from "../lineage/check.ts";
import { rewindWrites } from "../lineage/rewinds.ts";
import { hasLeftChain } from "./streams.ts";

/** Whether a database may continue its chain, and the generation to record for it. */
export interface ChainCheck {
  isRewound: boolean;
  generation: Generation | undefined;
}

/** Advances a database's lineage after each WAL upload, and detects that it has returned to an earlier state. */
export class ChainLineage {
  readonly #context: ControllerContext;
  /** The chain and its stored position at the last advance. */
  #advancedAt = "";
  #first: { chainId: string; position: number } | undefined;

  constructor(context: ControllerContext) {
    this.#context = context;
  }

  async check(
    instance: VolumeInstance,
    stream: LogStream,
    { position, layout }: LogOffered,
    report: LogReceived | undefined,
  ): Promise<ChainCheck> {
    const { view, propose } = this.#context;
    const { chain, stored, storedUntil } = stream;
    if (this.#first?.chainId !== chain.id) this.#first = { chainId: chain.id, position };
    // a move must not miss a recorded generation
    const isReplaced = (): boolean => replacementOf(view(), instance.name) !== undefined;
    const advance = this.#advancedAt !== `${chain.id} ${stored}` && !isReplaced();
    const lineage = (await checkLineage(this.#context, [instance], { advance })).get(instance.name);
    if (advance) this.#advancedAt = `${chain.id} ${stored}`;
    // The positions also show a snapshot from after the last generation. The database may since have passed the lost ones.
    const { piece, supersededBy } = report ?? {};
    const isBehind = supersededBy
      ? stream.receiverId === stream.nodeId && this.#first.position < supersededBy.to
      : position < Math.max(stored, piece?.to ?? 0);
    const hasLeft = hasLeftChain(lineage, stream);
    const time = supersededBy?.until ?? Math.max(storedUntil, piece?.until ?? 0);
    if (lineage && lineage.chosenAt < time && layout.system === chain.layout?.system && (isBehind || hasLeft))
      for (const action of writeIfAny(rewindWrites(view(), instance, lineage, [{ source: "WAL", time }])))
        await propose([action]);
    return {
      isRewound: hasLeft || supersededBy !== undefined,
      generation: advance && lineage && !isReplaced() ? headOf(lineage) : stream.generation,
    };
  }
}
