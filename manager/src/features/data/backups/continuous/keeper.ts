// Reconciles one PostgreSQL WAL stream on the leader. The database's node sends WAL to a receiver node, which uploads it to the
// repository. Both keep streaming without the leader, which only configures them and records their reports.
//
// A chain is an unbroken WAL sequence, usable once it has a base backup. A restore or a gap starts a new chain.
import { isDeepStrictEqual } from "node:util";
import {
  backoff,
  conflict,
  isCreelError,
  type Millis,
  messageOf,
  retryOutOfSequence,
  sleep,
} from "@creel/shared";
import {
  type DatabaseAccess,
  type LogOffered,
  type LogReceived,
  LogStream,
  type Receiver,
} from "@creel/shared/gen/cluster/v1/continuous.ts";
import { ContainerSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { LOG_STREAMS } from "@creel/shared/kinds/backups";
import { nodeAddress } from "../../../../cluster/grpc/addresses.ts";
import { START_GRACE_MS } from "../../../../diagnostics/causes/shortfall.ts";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { involvesVolume, isActive, operationsIn } from "../../../../state/locations/mod.ts";
import { isReady, type StoreView } from "../../../../state/store/mod.ts";
import { nodeName } from "../../../../state/task-texts.ts";
import { allInstances } from "../../../volume-inventory/instances.ts";
import type { ContinuousBackupSettings } from "../../../volume-inventory/labels.ts";
import { assignOperationIds, operationsOn } from "../../../volume-inventory/operations.ts";
import type { VolumeInstance } from "../../../volume-inventory/volume-instance.ts";
import { ChainLineage } from "./chain-lineage.ts";
import type { WalStreamClient } from "./nodes.ts";
import { describeLateBaseBackup, describeUploadProblem, detectChainBreak } from "./stream-problems.ts";
import {
  activeBackupOf,
  desiredStreamFor,
  hasBaseBackup,
  isChainCurrent,
  lastRestoreOf,
  receiverFor,
  withReceiver,
} from "./streams.ts";

/** Failures shorter than this are not reported, which covers a restart of the database or creeld. */
const GRACE_MS = 20_000;
/** A receiver that fails for this long is replaced. */
const RECEIVER_TIMEOUT_MS = 60_000;
/** Receiver lag above this is reported as a problem. */
const LAG_MS = 10_000;
/** A gap stays a problem for at least this long, so that its alert is sent also if it heals at once. */
const MIN_GAP_REPORT_MS = 30_000;
/** Interval for rechecking the database's settings and recording the upload progress. */
const REFRESH_MS = 60_000;
const WAIT_MS = { first: 500, longest: 10_000 };
const BASE_RETRY_MS = { first: 60_000, longest: 4 * 3_600_000 };

/** Maintains the WAL stream of one backup series until it is disabled and cleaned up. */
export class StreamKeeper {
  readonly #context: ControllerContext;
  readonly #nodes: WalStreamClient;
  readonly #series: string;
  readonly #lineage: ChainLineage;
  /** Ends the current wait. */
  #wake = new AbortController();
  #offered: { key: string; at: Millis } | undefined;
  #report: { key: string; value: LogReceived } | undefined;
  /** The chain is new, and its database may still be initializing, or its receiver pulling the image. */
  #isStarting = false;
  /** The receiver ran out of disk space and has not caught up yet. Synchronous commits are suspended meanwhile. */
  #isFull = false;
  #failingSince: Millis | undefined;
  #receiverFailsSince: Millis | undefined;
  #failedReceiverIds: string[] = [];
  #baseBackupAttempts = { tried: 0, at: 0 };
  #closing: Promise<void> | undefined;

  constructor(context: ControllerContext, nodes: WalStreamClient, series: string) {
    this.#context = context;
    this.#nodes = nodes;
    this.#series = series;
    this.#lineage = new ChainLineage(context);
  }

  get #view(): StoreView {
    return this.#context.view();
  }

  get #stream(): LogStream | undefined {
    return this.#view.of(LOG_STREAMS).get(this.#series);
  }

  get #instance(): VolumeInstance | undefined {
    return allInstances(this.#view).find(({ series }) => series === this.#series);
  }

  /** Shortens the current backoff after a relevant store change. */
  wake(): void {
    this.#wake.abort();
  }

  async run(): Promise<void> {
    const { clock, signal, logger } = this.#context;
    for (let idle = 0; !signal.aborted && (this.#stream || desiredStreamFor(this.#view, this.#instance)); ) {
      this.#wake = new AbortController();
      const mayRepeatAtOnce = await this.#reconcile().catch((error: unknown) => {
        if (!signal.aborted) logger.info({ volume: this.#series, error: messageOf(error) }, "a stream waits");
        return false;
      });
      idle = mayRepeatAtOnce ? 0 : idle + 1;
      if (mayRepeatAtOnce) continue;
      await sleep(clock, WAIT_MS.first, signal);
      const longer = backoff(WAIT_MS.first, WAIT_MS.longest, idle, 1.3) - WAIT_MS.first;
      await sleep(clock, longer, AbortSignal.any([signal, this.#wake.signal]));
      if (this.#wake.signal.aborted) idle = 0;
    }
  }

  /** Returns whether the next round may follow at once. */
  async #reconcile(): Promise<boolean> {
    const [stream, instance] = [this.#stream, this.#instance];
    const wanted = desiredStreamFor(this.#view, instance);
    this.#closing ??= this.#closeFormerReceivers().finally(() => {
      this.#closing = undefined;
    });
    if (!instance || !wanted) return stream ? await this.#disable(stream, instance) : true;
    if (!stream || !isChainCurrent(this.#view, stream, instance))
      return await this.#beginChain(instance, wanted);
    const { nodeId, createdAt } = instance;
    await this.#update((old) => ({
      ...old,
      nodeId,
      createdAt,
      // true until the chain's first base backup
      baseless: old.baseless && !hasBaseBackup(this.#view, old),
    }));
    try {
      return await this.#maintainStream(instance, wanted);
    } catch (error) {
      this.#context.signal.throwIfAborted();
      this.#offered = undefined;
      await this.#record({ streaming: await this.#stillStreams() }, messageOf(error));
      return false;
    }
  }

  /** Checks whether the replication session survived a failed step, in which case commits are not blocked. */
  async #stillStreams(): Promise<boolean> {
    const stream = this.#stream;
    if (!stream?.synchronous || !isReady(this.#view.node(stream.receiverId))) return false;
    const receiver = { nodeId: stream.receiverId, chainId: stream.chain.id };
    // "look" only queries the receiver; the caller reports the first error
    return await this.#nodes.request(this.#view, receiver, "look").then(
      ({ streaming }) => streaming,
      () => false,
    );
  }

  /**
   * Configures the database for streaming. The record's `synchronous` changes only once the node confirms it. Returns undefined
   * if the database is not running.
   */
  async #configureDatabase(
    stream: LogStream,
    options: { synchronous: boolean; end: boolean },
  ): Promise<LogOffered | undefined> {
    const record = () => this.#update((old) => ({ ...old, synchronous: options.synchronous }));
    const offered = await this.#nodes.offer(this.#view, stream, options).catch(async (error: unknown) => {
      // The node disables synchronous commits even if it cannot log in.
      if (!options.synchronous && isCreelError(error, "database_login_failed")) await record();
      throw error;
    });
    if (offered) await record();
    return offered;
  }

  async #maintainStream(instance: VolumeInstance, wanted: ContinuousBackupSettings): Promise<boolean> {
    // If the database is lost, its receiver has the only copy of the latest WAL and must not be replaced.
    if (instance.state !== "present") return await this.#drainReceiver();
    await this.#update((old) =>
      withReceiver(old, receiverFor(this.#view, old, wanted.synchronous, this.#failedReceiverIds)),
    );
    let stream = this.#stream;
    if (!stream) return true;
    const now = this.#context.clock.now();
    const receiverKey = `${stream.chain.id} ${stream.receiverId}`;
    const report = this.#report?.key === receiverKey ? this.#report.value : undefined;
    // a second copy on the database's own node would protect nothing
    const synchronous = wanted.synchronous && stream.receiverId !== stream.nodeId && !this.#isFull;
    const key = `${receiverKey} ${stream.stored} ${synchronous}`;
    let access: DatabaseAccess | undefined;
    const isOfferCurrent = this.#offered?.key === key && now - this.#offered.at <= REFRESH_MS;
    if (!report?.streaming || report.supersededBy || !isOfferCurrent) {
      const offered = await this.#configureDatabase(stream, { synchronous, end: false });
      if (!offered) return await this.#drainReceiver();
      const current = this.#instance;
      if (!current || !isChainCurrent(this.#view, stream, current)) return true;
      const { isRewound, generation } = await this.#lineage.check(current, stream, offered, report);
      const broken = detectChainBreak(stream, offered, report, isRewound);
      if (broken) return await this.#beginChain(instance, wanted, broken.gap);
      const { layout, start, position } = offered;
      // the database's last known WAL position, stored while the stream is down or has a problem
      const seen = { chainId: stream.chain.id, from: position, to: position, sure: 0, until: now };
      const hasRecentPosition =
        stream.seen?.chainId === seen.chainId &&
        stream.seen.to > stream.stored &&
        now - stream.seen.until < REFRESH_MS;
      await this.#update((old) => ({
        ...old,
        generation,
        ...((!old.streaming || old.trouble) && !hasRecentPosition && position !== old.seen?.to && { seen }),
        ...(!old.chain.layout && { chain: { ...old.chain, layout }, stored: start }),
      }));
      stream = this.#stream ?? stream;
      this.#offered = { key, at: now };
      access = this.#accessOf(offered, stream, wanted);
    }
    if (stream.receiverId === "") {
      await this.#record({ streaming: false }, "no other node can receive its WAL, so commits are blocked");
      return false;
    }
    const { receiverId } = stream;
    const received = await this.#receive(stream, access).catch((error: unknown) => {
      this.#trackReceiverHealth(receiverId, false);
      throw conflict(`${nodeName(this.#view, receiverId)} is not receiving its WAL: ${messageOf(error)}`);
    });
    // A disk that is full because the repository is unreachable is no receiver failure: any other node would fill up too.
    this.#trackReceiverHealth(
      receiverId,
      received.streaming || Boolean(received.full && received.storeError),
    );
    const problem = this.#describeProblem(stream, received);
    this.#isFull =
      received.full === true || (this.#isFull && (problem !== "" || !hasBaseBackup(this.#view, stream)));
    const suspended =
      this.#isFull && wanted.synchronous ? "synchronous commits are off until it has caught up" : "";
    if (received.streaming) await this.#ensureBase(instance);
    await this.#record(this.#progress(stream, received), [problem, suspended].filter(Boolean).join("; "));
    return true;
  }

  /** While the database is not running, the receiver only uploads its remaining WAL. */
  async #drainReceiver(): Promise<boolean> {
    const stream = this.#stream;
    this.#offered = undefined;
    this.#receiverFailsSince = undefined;
    if (!stream?.chain.layout || !isReady(this.#view.node(stream.receiverId))) {
      await this.#record({ streaming: false }, "");
      return false;
    }
    const received = await this.#receive(stream, undefined);
    await this.#record(
      { ...this.#progress(stream, received), streaming: false },
      describeUploadProblem(this.#view, received, this.#context.clock.now()),
    );
    return false;
  }

  async #receive(stream: LogStream, access: DatabaseAccess | undefined): Promise<LogReceived> {
    const value = await this.#nodes.receive(this.#view, stream, access);
    this.#report = { key: `${stream.chain.id} ${stream.receiverId}`, value };
    return value;
  }

  #accessOf(
    { access }: LogOffered,
    { nodeId }: LogStream,
    { container }: ContinuousBackupSettings,
  ): DatabaseAccess | undefined {
    const node = this.#view.node(nodeId);
    const image = ContainerSpec.fromPartial({ image: container.image, registryAuth: container.registryAuth });
    return access && node && { ...access, nodeId, addr: nodeAddress(node), container: image };
  }

  #trackReceiverHealth(id: string, isHealthy: boolean): void {
    const now = this.#context.clock.now();
    this.#receiverFailsSince = isHealthy ? undefined : (this.#receiverFailsSince ?? now);
    if (isHealthy) this.#failedReceiverIds = [];
    if (now - (this.#receiverFailsSince ?? now) < RECEIVER_TIMEOUT_MS) return;
    this.#failedReceiverIds = [...this.#failedReceiverIds.filter((each) => each !== id), id];
    this.#receiverFailsSince = undefined;
  }

  #progress(stream: LogStream, { streaming, stored, storedUntil }: LogReceived): Partial<LogStream> {
    const hasAdvanced =
      stored > stream.stored || (stored === stream.stored && storedUntil - stream.storedUntil > REFRESH_MS);
    return {
      streaming,
      ...(hasAdvanced && { stored, storedUntil: Math.max(storedUntil, stream.storedUntil) }),
    };
  }

  #describeProblem(stream: LogStream, received: LogReceived): string {
    const view = this.#view;
    const receiver = nodeName(view, stream.receiverId);
    if (received.full && received.storeError)
      return `${receiver} has no disk space for more WAL, and uploads to the repository are failing: ${received.storeError}`;
    if (!received.streaming)
      return `${receiver} is not receiving its WAL: ${received.error || "it is connecting"}`;
    if (received.lag > LAG_MS) return `${receiver} is ${Math.round(received.lag / 1000)} s behind`;
    const unstored = describeUploadProblem(this.#view, received, this.#context.clock.now());
    if (unstored) return unstored;
    if (stream.receiverId === stream.nodeId && view.nodes().length > 1)
      return "no other node can receive it, so only the repository has a copy";
    const last = operationsIn(view).findLast(
      (each) => each.kind === "backup" && involvesVolume(each, stream.volume) && !isActive(each),
    );
    const hasTried =
      last && this.#baseBackupAttempts.tried > 0 && last.phaseSince >= this.#baseBackupAttempts.at;
    return hasTried && !hasBaseBackup(view, stream)
      ? `it has no base backup: ${last.message}`
      : describeLateBaseBackup(view, stream, this.#context.clock.now());
  }

  /** Stores a change. A failure `message` is stored only after the grace period. */
  async #record(change: Partial<LogStream>, message: string): Promise<void> {
    const now = this.#context.clock.now();
    this.#failingSince = message ? (this.#failingSince ?? now) : undefined;
    const since = this.#failingSince;
    if (change.streaming) this.#isStarting = false;
    await this.#update((old) => {
      const grace = this.#isStarting && !old.synchronous ? START_GRACE_MS : GRACE_MS;
      const isShown = since !== undefined && (old.trouble || this.#isFull || now - since >= grace);
      const isHealed =
        change.streaming && hasBaseBackup(this.#view, old) && now - (old.gap?.since ?? 0) > MIN_GAP_REPORT_MS;
      return {
        ...old,
        ...change,
        trouble: isShown ? { since: old.trouble?.since ?? since, message } : undefined,
        gap: isHealed ? undefined : old.gap,
      };
    });
  }

  async #beginChain(
    { name, nodeId, createdAt }: VolumeInstance,
    { database }: ContinuousBackupSettings,
    gap = "",
  ): Promise<boolean> {
    const { random, clock, propose } = this.#context;
    const old = this.#stream;
    const isUseless = ({ chainId }: Receiver) =>
      gap !== "" && old?.baseless && !hasBaseBackup(this.#view, old) && chainId === old.chain.id;
    const stream = LogStream.fromPartial({
      ...{ id: this.#series, volume: name, nodeId, createdAt },
      chain: { id: Buffer.from(random.bytes(8)).toString("hex"), database },
      afterOperation: lastRestoreOf(this.#view, name),
      formers:
        old &&
        withReceiver(old, "").formers.map((each) => (isUseless(each) ? { ...each, discards: true } : each)),
      baseless: true,
      seen: gap ? old?.seen : undefined,
      synchronous: gap !== "" && old?.synchronous,
      trouble: old?.trouble,
      gap: gap ? { since: clock.now(), message: gap } : old?.gap,
    });
    this.#baseBackupAttempts = { tried: 0, at: 0 };
    this.#isStarting = true;
    await propose([write([LOG_STREAMS.put(stream, old?.meta?.version)])]);
    return true;
  }

  async #ensureBase(instance: VolumeInstance): Promise<void> {
    const { clock, propose } = this.#context;
    const [view, stream, now] = [this.#view, this.#stream, clock.now()];
    if (!stream || hasBaseBackup(view, stream)) {
      this.#baseBackupAttempts = { tried: 0, at: 0 };
      return;
    }
    const { tried, at } = this.#baseBackupAttempts;
    const isEarly = tried > 0 && now < at + backoff(BASE_RETRY_MS.first, BASE_RETRY_MS.longest, tried);
    if (isEarly || activeBackupOf(view, instance.name)) return;
    await propose([write(assignOperationIds(view, operationsOn(view, "backup", [instance]), now).writes)]);
    this.#baseBackupAttempts = { tried: tried + 1, at: now };
  }

  /** Disables the stream. The record stays until the database has dropped its replication state, or its volume is gone. */
  async #disable(stream: LogStream, instance: VolumeInstance | undefined): Promise<boolean> {
    await this.#update((old) => ({ ...withReceiver(old, ""), streaming: false, gap: undefined }));
    if (instance && stream.nodeId !== "") {
      let problem = "";
      const hasEnded =
        instance.state === "present" &&
        instance.services.length > 0 &&
        (await this.#configureDatabase(
          { ...stream, nodeId: instance.nodeId },
          { synchronous: false, end: true },
        ).catch((error: unknown) => {
          problem = `it cannot be switched off: ${messageOf(error)}`;
        }));
      this.#context.signal.throwIfAborted();
      // Report only blocked commits: a leftover replication slot has a size limit.
      await this.#record({}, this.#stream?.synchronous ? problem : "");
      if (!hasEnded) return false;
      // Detach the chain from the volume, so that re-enabling the stream starts a new chain.
      await this.#update((old) => ({ ...old, nodeId: "" }));
    }
    const left = this.#stream;
    if (left?.formers.length === 0)
      await this.#context.propose([write([LOG_STREAMS.remove(left.id, left.meta?.version)])]);
    return false;
  }

  /** `formers` lists earlier receivers, which may still have WAL that the repository lacks. */
  async #closeFormerReceivers(): Promise<void> {
    for (const former of this.#stream?.formers ?? []) {
      const node = this.#view.node(former.nodeId);
      const isListed = () => this.#stream?.formers.some((each) => isDeepStrictEqual(each, former));
      if ((node && !isReady(node)) || !isListed()) continue;
      try {
        if (node) await this.#nodes.request(this.#view, former, "close");
        await this.#update((old) => ({
          ...old,
          formers: old.formers.filter((each) => !isDeepStrictEqual(each, former)),
        }));
      } catch (error) {
        this.#context.logger.info({ error: messageOf(error) }, "a former receiver keeps its log for now");
        await sleep(this.#context.clock, WAIT_MS.longest, this.#context.signal);
      }
    }
  }

  async #update(change: (stream: LogStream) => LogStream): Promise<void> {
    await retryOutOfSequence(async () => {
      const old = this.#stream;
      const next = old && LOG_STREAMS.put(change(old), old.meta?.version);
      if (old && next && !next.value.equals(LOG_STREAMS.put(old).value))
        await this.#context.propose([write([next])]);
    });
  }
}
