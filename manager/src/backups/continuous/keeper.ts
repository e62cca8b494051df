// The leader's work on one stream. The nodes go on without it; it tells them what is wanted, and records what they report.
import { isDeepStrictEqual } from "node:util";
import { backoff, type Millis, messageOf, retryOutOfSequence, sleep } from "@creel/shared";
import {
  type DatabaseAccess,
  type LogOffered,
  type LogReceived,
  LogStream,
} from "@creel/shared/gen/cluster/v1/continuous.ts";
import { ContainerSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { LOG_STREAMS } from "@creel/shared/kinds/backups";
import { START_MS } from "../../causes/shortfall.ts";
import type { ControllerContext } from "../../controllers/controller.ts";
import { nodeAddress } from "../../grpc/addresses.ts";
import { concerns, isActive, operationsIn } from "../../locations/mod.ts";
import { isReady, type StoreView } from "../../store/mod.ts";
import { nodeName } from "../../task-texts.ts";
import type { Holding } from "../holding.ts";
import { allHoldings } from "../inventory.ts";
import type { Continuous } from "../labels.ts";
import { doesMoments } from "../moments.ts";
import { numbered, operationsOn, refusal } from "../requests.ts";
import type { StreamNodes } from "./nodes.ts";
import { hasBase, isCurrent, lastRestoreOf, receiverFor, wantedFor, withReceiver } from "./streams.ts";

/** A database that restarts, and a creeld that restarts, are back within this. */
const GRACE_MS = 20_000;
/** A receiver that does not get going for so long gives way to another. */
const GIVE_WAY_MS = 60_000;
/** A stream lags if it is so far behind on its receiver, or in the repository. */
const LAG_MS = { receiver: 10_000, repository: 60_000 };
/** A gap stays a problem for at least this long, so that its alert is sent also if it heals at once. */
const GAP_SHOWN_MS = 30_000;
/** How often the database's settings are checked, and the time that the repository reaches is recorded. */
const REFRESH_MS = 60_000;
/** A chain may be without a base backup for so long, such as after a restore. */
const BASE_LATE_MINUTES = 10;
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
    await this.#update((old) => ({ ...old, nodeId, createdAt }));
    try {
      return await this.#keep(holding, wanted);
    } catch (error) {
      this.#context.signal.throwIfAborted();
      this.#offered = undefined;
      await this.#record({ streaming: false }, messageOf(error));
      return false;
    }
  }

  async #keep(holding: Holding, wanted: Continuous): Promise<boolean> {
    if (!doesMoments(this.#view, holding.nodeId)) {
      await this.#record(
        { streaming: false },
        "it needs a newer release of Creel on its node and on the managers",
      );
      return false;
    }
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
    const key = `${receiverKey} ${stream.stored} ${wanted.synchronous}`;
    let access: DatabaseAccess | undefined;
    if (!report?.streaming || this.#offered?.key !== key || now - this.#offered.at > REFRESH_MS) {
      const offered = await this.#nodes.offer(this.#view, stream, {
        synchronous: wanted.synchronous,
        end: false,
      });
      if (!offered) return await this.#rest();
      const current = this.#holding;
      if (!current || !isCurrent(this.#view, stream, current)) return true;
      const broken = breakIn(stream, offered, report);
      if (broken) return await this.#beginChain(holding, wanted, broken.gap);
      const { layout, start } = offered;
      await this.#update((old) => ({
        ...old,
        synchronous: wanted.synchronous,
        ...(!old.chain.layout && { chain: { ...old.chain, layout }, stored: start }),
      }));
      stream = this.#stream ?? stream;
      this.#offered = { key, at: now };
      access = this.#accessOf(offered, stream, wanted);
    }
    if (stream.receiverId === "") {
      await this.#record({ streaming: false }, "no other node can receive it, so commits wait");
      return false;
    }
    const { receiverId } = stream;
    const received = await this.#receive(stream, access).catch((error: unknown) => {
      this.#noteReceiver(receiverId, false);
      throw refusal(`${nodeName(this.#view, receiverId)} does not receive it: ${messageOf(error)}`);
    });
    this.#noteReceiver(receiverId, received.streaming);
    if (received.streaming) await this.#ensureBase(holding);
    await this.#record(this.#progress(stream, received), this.#troubleOf(stream, received));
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
    await this.#record({ ...this.#progress(stream, received), streaming: false }, unstoredText(received));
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

  #troubleOf(stream: LogStream, received: LogReceived): string {
    const view = this.#view;
    const receiver = nodeName(view, stream.receiverId);
    if (!received.streaming)
      return `${receiver} does not receive it: ${received.error || "it is connecting"}`;
    if (received.lag > LAG_MS.receiver) return `${receiver} is ${Math.round(received.lag / 1000)} s behind`;
    const unstored = unstoredText(received);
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
      const isShown = since !== undefined && (old.trouble || now - since >= grace);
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
    const stream = LogStream.fromPartial({
      ...{ id: this.#series, volume: name, nodeId, createdAt },
      chain: { id: Buffer.from(random.bytes(8)).toString("hex"), database },
      afterOperation: lastRestoreOf(this.#view, name),
      formers: old && withReceiver(old, "").formers,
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
    const off = { streaming: false, synchronous: false, trouble: undefined, gap: undefined };
    await this.#update((old) => ({ ...withReceiver(old, ""), ...off }));
    if (holding && stream.nodeId !== "") {
      if (holding.state !== "present" || holding.services.length === 0) return false;
      const there = { ...stream, nodeId: holding.nodeId };
      if (!(await this.#nodes.offer(this.#view, there, { synchronous: false, end: true }))) return false;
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

function unstoredText({ unstoredFor, storeError }: LogReceived): string {
  if (storeError) return `it does not get into the repository: ${storeError}`;
  return unstoredFor > LAG_MS.repository ? "the repository is more than a minute behind" : "";
}

/** Empty unless the base backup without which the log is of no use has waited or run for long. */
export function lateBaseText(view: StoreView, stream: LogStream, now: Millis): string {
  if (hasBase(view, stream)) return "";
  const backup = operationsIn(view).find(
    (each) => each.kind === "backup" && isActive(each) && concerns(each, stream.volume),
  );
  return backup?.meta && now - backup.meta.createdAt > BASE_LATE_MINUTES * 60_000
    ? `new commits have no backup, as its base backup is not done after ${BASE_LATE_MINUTES} minutes (creel operation ls shows it as ${backup.id})`
    : "";
}

/** Whether the chain cannot go on, and with which gap; a new database has none. `report`: of the receiver, if it has answered. */
export function breakIn(
  { chain, stored }: LogStream,
  { layout, keepsChain, oldest, position }: LogOffered,
  report: LogReceived | undefined,
): { gap: string } | undefined {
  if (!chain.layout) return undefined;
  if (layout.system !== chain.layout.system) return { gap: "" };
  const reached = Math.max(stored, report?.piece?.to ?? 0);
  if (!keepsChain || !isDeepStrictEqual({ ...layout }, { ...chain.layout }) || position < reached)
    return { gap: "the database's files were exchanged, or its replication slot was dropped" };
  // a receiver that is connected may be further than it has said
  if (report && !report.streaming && reached < oldest)
    return { gap: "the database has dropped log that no receiver had, to save its disk" };
  return undefined;
}
