// The leader's work on one stream. The nodes go on without it; it tells them what is wanted, and records what they report.
import { isDeepStrictEqual } from "node:util";
import { backoff, isCreelError, type Millis, messageOf, retryOutOfSequence, sleep } from "@creel/shared";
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
import { nodeAddress } from "../../../cluster/grpc/addresses.ts";
import { START_MS } from "../../../diagnostics/causes/shortfall.ts";
import { nodeName } from "../../../diagnostics/task-texts.ts";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { concerns, isActive, operationsIn } from "../../../state/locations/mod.ts";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import type { Holding } from "../holding.ts";
import { allHoldings } from "../inventory.ts";
import type { Continuous } from "../labels.ts";
import { numbered, operationsOn, refusal } from "../requests.ts";
import type { StreamNodes } from "./nodes.ts";
import { hasBase, isCurrent, lastRestoreOf, receiverFor, wantedFor, withReceiver } from "./streams.ts";
import { breakIn, lateBaseText, unstoredText } from "./troubles.ts";

/** A database that restarts, and a creeld that restarts, are back within this. */
const GRACE_MS = 20_000;
/** A receiver that does not get going for so long gives way to another. */
const GIVE_WAY_MS = 60_000;
/** A stream lags if its receiver is so far behind. */
const LAG_MS = 10_000;
/** A gap stays a problem for at least this long, so that its alert is sent also if it heals at once. */
const GAP_SHOWN_MS = 30_000;
/** How often the database's settings are checked, and the time that the repository reaches is recorded. */
const REFRESH_MS = 60_000;
const WAIT_MS = { first: 500, longest: 10_000 };
const BASE_RETRY_MS = { first: 60_000, longest: 4 * 3_600_000 };

/** Keeps the stream of one series going, for as long as it is wanted or has left something. */
export class StreamKeeper {
  readonly #context: ControllerContext;
  readonly #nodes: StreamNodes;
  readonly #series: string;
  /** Ends the current wait. */
  #nudge = new AbortController();
  #offered: { key: string; at: Millis } | undefined;
  #report: { key: string; value: LogReceived } | undefined;
  /** The chain is new, and its database may still be initializing, or its receiver pulling the image. */
  #isStarting = false;
  /** The receiver has run out of room, and the backup has not caught up since. Commits must not wait for that. */
  #isFull = false;
  #failingSince: Millis | undefined;
  #receiverFailsSince: Millis | undefined;
  #failing: string[] = [];
  #bases = { tried: 0, at: 0 };
  #closing: Promise<void> | undefined;

  constructor(context: ControllerContext, nodes: StreamNodes, series: string) {
    this.#context = context;
    this.#nodes = nodes;
    this.#series = series;
  }

  get #view(): StoreView {
    return this.#context.view();
  }

  get #stream(): LogStream | undefined {
    return this.#view.of(LOG_STREAMS).get(this.#series);
  }

  get #holding(): Holding | undefined {
    return allHoldings(this.#view).find(({ series }) => series === this.#series);
  }

  /** Something has changed that may concern it. */
  nudge(): void {
    this.#nudge.abort();
  }

  async run(): Promise<void> {
    const { clock, signal, logger } = this.#context;
    for (let idle = 0; !signal.aborted && (this.#stream || wantedFor(this.#view, this.#holding)); ) {
      this.#nudge = new AbortController();
      const hasWaited = await this.#round().catch((error: unknown) => {
        if (!signal.aborted) logger.info({ volume: this.#series, error: messageOf(error) }, "a stream waits");
        return false;
      });
      idle = hasWaited ? 0 : idle + 1;
      if (hasWaited) continue;
      await sleep(clock, WAIT_MS.first, signal);
      const longer = backoff(WAIT_MS.first, WAIT_MS.longest, idle, 1.3) - WAIT_MS.first;
      await sleep(clock, longer, AbortSignal.any([signal, this.#nudge.signal]));
      if (this.#nudge.signal.aborted) idle = 0;
    }
  }

  /** Returns whether the next round may follow at once. */
  async #round(): Promise<boolean> {
    const [stream, holding] = [this.#stream, this.#holding];
    const wanted = wantedFor(this.#view, holding);
    this.#closing ??= this.#closeFormers().finally(() => {
      this.#closing = undefined;
    });
    if (!holding || !wanted) return stream ? await this.#end(stream, holding) : true;
    if (!stream || !isCurrent(this.#view, stream, holding)) return await this.#beginChain(holding, wanted);
    const { nodeId, createdAt } = holding;
    await this.#update((old) => ({
      ...old,
      nodeId,
      createdAt,
      baseless: old.baseless && !hasBase(this.#view, old),
    }));
    try {
      return await this.#keep(holding, wanted);
    } catch (error) {
      this.#context.signal.throwIfAborted();
      this.#offered = undefined;
      await this.#record({ streaming: await this.#stillStreams() }, messageOf(error));
      return false;
    }
  }

  /** A session outlives a failed step, and commits then do not wait. */
  async #stillStreams(): Promise<boolean> {
    const stream = this.#stream;
    if (!stream?.synchronous || !isReady(this.#view.node(stream.receiverId))) return false;
    const receiver = { nodeId: stream.receiverId, chainId: stream.chain.id };
    // the caller reports the first error
    return await this.#nodes.ask(this.#view, receiver, "look").then(
      ({ streaming }) => streaming,
      () => false,
    );
  }

  /** Records that commits wait until the database's node has confirmed otherwise. Undefined if the database does not run. */
  async #offer(
    stream: LogStream,
    how: { synchronous: boolean; end: boolean },
  ): Promise<LogOffered | undefined> {
    const record = () => this.#update((old) => ({ ...old, synchronous: how.synchronous }));
    const offered = await this.#nodes.offer(this.#view, stream, how).catch(async (error: unknown) => {
      // the node has switched them off without a login
      if (!how.synchronous && isCreelError(error, "database_login_failed")) await record();
      throw error;
    });
    if (offered) await record();
    return offered;
  }

  async #keep(holding: Holding, wanted: Continuous): Promise<boolean> {
    // of a lost database, the receiver has what nobody else has
    if (holding.state !== "present") return await this.#rest();
    await this.#update((old) =>
      withReceiver(old, receiverFor(this.#view, old, wanted.synchronous, this.#failing)),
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
    if (!report?.streaming || this.#offered?.key !== key || now - this.#offered.at > REFRESH_MS) {
      const offered = await this.#offer(stream, { synchronous, end: false });
      if (!offered) return await this.#rest();
      const current = this.#holding;
      if (!current || !isCurrent(this.#view, stream, current)) return true;
      const broken = breakIn(stream, offered, report);
      if (broken) return await this.#beginChain(holding, wanted, broken.gap);
      const { layout, start, position } = offered;
      const seen = { chainId: stream.chain.id, from: position, to: position, sure: 0, until: now };
      const isNoted =
        stream.seen?.chainId === seen.chainId &&
        stream.seen.to > stream.stored &&
        now - stream.seen.until < REFRESH_MS;
      await this.#update((old) => ({
        ...old,
        ...((!old.streaming || old.trouble) && !isNoted && position !== old.seen?.to && { seen }),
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
      this.#noteReceiver(receiverId, false);
      throw refusal(`${nodeName(this.#view, receiverId)} is not receiving its WAL: ${messageOf(error)}`);
    });
    // while the repository is away, another node would only fill up too
    this.#noteReceiver(receiverId, received.streaming || Boolean(received.full && received.storeError));
    const trouble = this.#troubleOf(stream, received);
    this.#isFull =
      received.full === true || (this.#isFull && (trouble !== "" || !hasBase(this.#view, stream)));
    const suspended =
      this.#isFull && wanted.synchronous ? "synchronous commits are off until it has caught up" : "";
    if (received.streaming) await this.#ensureBase(holding);
    await this.#record(this.#progress(stream, received), [trouble, suspended].filter(Boolean).join("; "));
    return true;
  }

  /** While the database does not run, its receiver only stores what it has. */
  async #rest(): Promise<boolean> {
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
      this.#unstoredText(received),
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
    { container }: Continuous,
  ): DatabaseAccess | undefined {
    const node = this.#view.node(nodeId);
    const image = ContainerSpec.fromPartial({ image: container.image, registryAuth: container.registryAuth });
    return access && node && { ...access, nodeId, addr: nodeAddress(node), container: image };
  }

  #noteReceiver(id: string, isWell: boolean): void {
    const now = this.#context.clock.now();
    this.#receiverFailsSince = isWell ? undefined : (this.#receiverFailsSince ?? now);
    if (isWell) this.#failing = [];
    if (now - (this.#receiverFailsSince ?? now) < GIVE_WAY_MS) return;
    this.#failing = [...this.#failing.filter((each) => each !== id), id];
    this.#receiverFailsSince = undefined;
  }

  #progress(stream: LogStream, { streaming, stored, storedUntil }: LogReceived): Partial<LogStream> {
    const isNews =
      stored > stream.stored || (stored === stream.stored && storedUntil - stream.storedUntil > REFRESH_MS);
    return { streaming, ...(isNews && { stored, storedUntil: Math.max(storedUntil, stream.storedUntil) }) };
  }

  #unstoredText(received: LogReceived): string {
    return unstoredText(this.#view, received, this.#context.clock.now());
  }

  #troubleOf(stream: LogStream, received: LogReceived): string {
    const view = this.#view;
    const receiver = nodeName(view, stream.receiverId);
    if (received.full && received.storeError)
      return `${receiver} has no disk space for more WAL, and uploads to the repository are failing: ${received.storeError}`;
    if (!received.streaming)
      return `${receiver} is not receiving its WAL: ${received.error || "it is connecting"}`;
    if (received.lag > LAG_MS) return `${receiver} is ${Math.round(received.lag / 1000)} s behind`;
    const unstored = this.#unstoredText(received);
    if (unstored) return unstored;
    if (stream.receiverId === stream.nodeId && view.nodes().length > 1)
      return "no other node can receive it, so only the repository has a copy";
    const last = operationsIn(view).findLast(
      (each) => each.kind === "backup" && concerns(each, stream.volume) && !isActive(each),
    );
    const hasTried = last && this.#bases.tried > 0 && last.phaseSince >= this.#bases.at;
    return hasTried && !hasBase(view, stream)
      ? `it has no base backup: ${last.message}`
      : lateBaseText(view, stream, this.#context.clock.now());
  }

  /** Stores a change, and the trouble once that has lasted. */
  async #record(change: Partial<LogStream>, message: string): Promise<void> {
    const now = this.#context.clock.now();
    this.#failingSince = message ? (this.#failingSince ?? now) : undefined;
    const since = this.#failingSince;
    if (change.streaming) this.#isStarting = false;
    await this.#update((old) => {
      const grace = this.#isStarting && !old.synchronous ? START_MS : GRACE_MS;
      const isShown = since !== undefined && (old.trouble || this.#isFull || now - since >= grace);
      const isHealed =
        change.streaming && hasBase(this.#view, old) && now - (old.gap?.since ?? 0) > GAP_SHOWN_MS;
      return {
        ...old,
        ...change,
        trouble: isShown ? { since: old.trouble?.since ?? since, message } : undefined,
        gap: isHealed ? undefined : old.gap,
      };
    });
  }

  async #beginChain(
    { name, nodeId, createdAt }: Holding,
    { database }: Continuous,
    gap = "",
  ): Promise<boolean> {
    const { random, clock, propose } = this.#context;
    const old = this.#stream;
    const isUseless = ({ chainId }: Receiver) =>
      gap !== "" && old?.baseless && !hasBase(this.#view, old) && chainId === old.chain.id;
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
    this.#bases = { tried: 0, at: 0 };
    this.#isStarting = true;
    await propose([write([LOG_STREAMS.put(stream, old?.meta?.version)])]);
    return true;
  }

  async #ensureBase(holding: Holding): Promise<void> {
    const { clock, propose } = this.#context;
    const [view, stream, now] = [this.#view, this.#stream, clock.now()];
    if (!stream || hasBase(view, stream)) {
      this.#bases = { tried: 0, at: 0 };
      return;
    }
    const { tried, at } = this.#bases;
    const isEarly = tried > 0 && now < at + backoff(BASE_RETRY_MS.first, BASE_RETRY_MS.longest, tried);
    const isUnderWay = operationsIn(view).some(
      (each) => each.kind === "backup" && isActive(each) && concerns(each, holding.name),
    );
    if (isEarly || isUnderWay) return;
    await propose([write(numbered(view, operationsOn(view, "backup", [holding]), now).writes)]);
    this.#bases = { tried: tried + 1, at: now };
  }

  /** The record stays until the database has dropped what it keeps for the stream, or its volume is gone. */
  async #end(stream: LogStream, holding: Holding | undefined): Promise<boolean> {
    await this.#update((old) => ({ ...withReceiver(old, ""), streaming: false, gap: undefined }));
    if (holding && stream.nodeId !== "") {
      let trouble = "";
      const hasEnded =
        holding.state === "present" &&
        holding.services.length > 0 &&
        (await this.#offer({ ...stream, nodeId: holding.nodeId }, { synchronous: false, end: true }).catch(
          (error: unknown) => {
            trouble = `it cannot be switched off: ${messageOf(error)}`;
          },
        ));
      this.#context.signal.throwIfAborted();
      // a slot that stays behind has its limit
      await this.#record({}, this.#stream?.synchronous ? trouble : "");
      if (!hasEnded) return false;
      // the chain is of no data any more, also if the label comes back
      await this.#update((old) => ({ ...old, nodeId: "" }));
    }
    const left = this.#stream;
    if (left?.formers.length === 0)
      await this.#context.propose([write([LOG_STREAMS.remove(left.id, left.meta?.version)])]);
    return false;
  }

  async #closeFormers(): Promise<void> {
    for (const former of this.#stream?.formers ?? []) {
      const node = this.#view.node(former.nodeId);
      const isListed = () => this.#stream?.formers.some((each) => isDeepStrictEqual(each, former));
      if ((node && !isReady(node)) || !isListed()) continue;
      try {
        if (node) await this.#nodes.ask(this.#view, former, "close");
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
