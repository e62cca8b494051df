import {
  type DatabaseAccess,
  type LogOffered,
  LogReceived,
  type LogStream,
  ReceiveLog,
  type Receiver,
} from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Step, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { NodeConnector } from "@creel/shared/tls";
import type { StoreView } from "../../../../state/store/mod.ts";
import { requireConfig } from "../../../volume-inventory/backup-settings.ts";
import { writerOf } from "../../../volume-inventory/recovery.ts";
import { runVolumeStep, type StepOptions } from "../../../volume-inventory/steps.ts";

const TIMEOUT_MS = { offer: 90_000, receive: 30_000, look: 30_000, store: 600_000, close: 3_600_000 };

/** Client for the WAL streaming steps on database nodes and receivers. These steps are not part of a volume operation. */
export class WalStreamClient {
  readonly #peers: NodeConnector;
  readonly #signal: AbortSignal | undefined;

  constructor(peers: NodeConnector, signal?: AbortSignal) {
    this.#peers = peers;
    this.#signal = signal;
  }

  /** Configures the database to stream to its receiver. Returns undefined if the database is not running. */
  async offer(
    view: StoreView,
    { volume, chain, nodeId, receiverId: toNodeId, stored }: LogStream,
    settings: { synchronous: boolean; end: boolean },
  ): Promise<LogOffered | undefined> {
    const value = { of: { volume, chain }, toNodeId, stored, ...settings };
    const options = { timeoutMs: TIMEOUT_MS.offer };
    return (await this.#runStep(view, nodeId, { $case: "offerLog", value }, options)).logOffered;
  }

  /** Long poll: resolves when the receiver starts or stops streaming, or after a few seconds. */
  receive(view: StoreView, stream: LogStream, access: DatabaseAccess | undefined): Promise<LogReceived> {
    const { id: series, chain, stored, receiverId, generation } = stream;
    const owner = { series, generation, clusterId: view.cluster().id, writer: writerOf(view) };
    return this.#report(view, receiverId, { action: "receive", chain, stored, access, until: 0, ...owner });
  }

  /** Queries a receiver ("look"), uploads its WAL ("store") or closes it. For `until`, see `ReceiveLog.until`. */
  request(
    view: StoreView,
    { nodeId, chainId, discards }: Receiver,
    action: "look" | "store" | "close",
    until = 0,
  ): Promise<LogReceived> {
    const value = ReceiveLog.fromPartial({ action, chain: { id: chainId }, until, discards });
    return this.#report(view, nodeId, value);
  }

  /** Authorizes the node `offerTo` to read WAL directly from a receiver. */
  offerTail(view: StoreView, { nodeId, chainId }: Receiver, offerTo: string): Promise<StepResult> {
    const value = ReceiveLog.fromPartial({ action: "look", chain: { id: chainId }, offerTo });
    return this.#callReceiver(view, nodeId, value, TIMEOUT_MS.offer);
  }

  async #report(view: StoreView, nodeId: string, value: ReceiveLog): Promise<LogReceived> {
    const { logReceived } = await this.#callReceiver(view, nodeId, value, TIMEOUT_MS[value.action]);
    return logReceived ?? LogReceived.fromPartial({});
  }

  #callReceiver(view: StoreView, nodeId: string, value: ReceiveLog, timeoutMs: number): Promise<StepResult> {
    const { repository } = requireConfig(view);
    return this.#runStep(view, nodeId, { $case: "receiveLog", value }, { repository, timeoutMs });
  }

  async #runStep(view: StoreView, id: string, kind: Step["kind"], options: StepOptions): Promise<StepResult> {
    return await runVolumeStep(this.#peers, view.requireNode(id), kind, { ...options, signal: this.#signal });
  }
}
