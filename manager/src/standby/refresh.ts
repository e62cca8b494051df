// One refresh of a standby copy. Storing the new generation in Raft is what makes it count.

import { CreelError, invalid, messageOf, sleep } from "@creel/shared";
import { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { StandbyStep, type StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import type { NodeConnector } from "@creel/shared/tls";
import { writerOf } from "../backups/recovery.ts";
import { doStep } from "../backups/steps.ts";
import { chooseTarget } from "../backups/targets.ts";
import type { ControllerContext } from "../controllers/controller.ts";
import { nodeAddress } from "../grpc/addresses.ts";
import { replacementOf } from "../locations/mod.ts";
import { fitsSpec } from "../scheduler/mod.ts";
import { isDown, isDrained } from "../store/mod.ts";
import { nodeName } from "../task-texts.ts";
import { currentCopy, type Group } from "./groups.ts";

/** A node that reboots keeps its copies. */
const REPLACE_AFTER_MS = 5 * 60_000;
const WATCH_MS = 1_000;
const PREFETCH_MS = 10 * 60_000;

/** What a refresh works with. */
export type Refreshing = ControllerContext & { peers: NodeConnector };

const randomId = ({ random }: Refreshing): string => Buffer.from(random.bytes(6)).toString("hex");

/** Has a node do a step. It ends an earlier step of the same copy, and is refused after one for a later version of the record. */
export async function ask(
  { view, peers, signal, clock }: Refreshing,
  nodeId: string,
  step: Pick<StandbyStep, "action" | "copy"> & Partial<StandbyStep>,
): Promise<StepResult> {
  const node = view().node(nodeId);
  if (!node || isDown(node)) throw invalid(`${nodeName(view(), nodeId)} is down`);
  const { id, meta } = step.copy;
  const kind = { $case: "standby", value: StandbyStep.fromPartial(step) } as const;
  const limit = step.action === "prefetch" && { timeoutMs: PREFETCH_MS };
  // The connection to a dead node takes minutes to fail, and no other refresh could begin when the node is back.
  const over = new AbortController();
  const either = AbortSignal.any([signal, over.signal]);
  const lost = async (): Promise<never> => {
    while (!either.aborted && !isDown(view().node(nodeId))) await sleep(clock, WATCH_MS, either);
    throw invalid(`${nodeName(view(), nodeId)} is down`);
  };
  const request = { kind, operationId: `standby-${id}-${writerOf(view())}`, version: meta?.version ?? 0 };
  return await Promise.race([doStep(peers, node, request, { signal: either, ...limit }), lost()]).finally(
    () => over.abort(),
  );
}

async function store(
  { view, propose }: Refreshing,
  copy: StandbyCopy,
  change: Partial<StandbyCopy>,
): Promise<StandbyCopy> {
  await propose([write([STANDBY_COPIES.put({ ...copy, ...change }, copy.meta?.version ?? ABSENT)])]);
  const stored = view().of(STANDBY_COPIES).get(copy.id);
  if (!stored) throw new CreelError("out_of_sequence");
  return stored;
}

/** Brings the group's copy up to date, or records why that fails. */
export async function refresh(context: Refreshing, group: Group): Promise<void> {
  const [{ nodeId: sourceNodeId }] = group.holdings;
  const sources = group.holdings.map(({ name, createdAt }) => ({ name, createdAt }));
  const blank = StandbyCopy.fromPartial({ id: randomId(context), sourceNodeId, sources });
  let copy = currentCopy(context.view(), group) ?? blank;
  try {
    if (needsNode(context, copy, group))
      copy = await store(context, blank, {
        nodeId: chooseTarget(context.view(), group.holdings, context.clock.now()),
      });
    const { ready, numbers } = await ask(context, copy.nodeId, { action: "prune", copy });
    if (!ready && copy.generation)
      copy = await store(context, copy, { generation: "", time: 0, offeredAt: 0, fingerprint: "" });
    const update = await transfer(context, copy, numbers.room);
    // a restore may have been planned with the last generation meanwhile
    if (sources.some(({ name }) => replacementOf(context.view(), name))) return;
    copy = await store(context, copy, { ...update, error: "" });
    if (update.generation) await ask(context, copy.nodeId, { action: "prune", copy });
    const prefetch = [...new Set(group.holdings.flatMap(({ services }) => services))].map(
      ({ spec }) => spec.task.container,
    );
    await ask(context, copy.nodeId, { action: "prefetch", copy, prefetch });
  } catch (error) {
    // the receiving node knows the source only by its id
    const text = messageOf(error).replaceAll(sourceNodeId, nodeName(context.view(), sourceNodeId));
    if (text !== copy.error) await store(context, copy, { error: text });
  }
}

function needsNode({ view, clock }: Refreshing, { nodeId }: StandbyCopy, { holdings }: Group): boolean {
  const node = view().node(nodeId);
  if (!node || isDrained(node)) return true;
  if (isDown(node)) return clock.now() > (node.status?.since ?? 0) + REPLACE_AFTER_MS;
  return holdings.some(({ services }) => services.some(({ spec }) => !fitsSpec(spec.task, node)));
}

async function transfer(
  context: Refreshing,
  copy: StandbyCopy,
  room?: number,
): Promise<Partial<StandbyCopy>> {
  const began = Math.floor(context.clock.now());
  const source = context.view().node(copy.sourceNodeId);
  const { captured } = await ask(context, copy.sourceNodeId, { action: "capture", copy, room });
  if (!captured || !source) throw invalid("its node has captured nothing");
  const { offers, fingerprint, delay, version, pausedFor } = captured;
  if (!offers[0]) return { time: began };
  const generation = randomId(context);
  await ask(context, copy.nodeId, {
    action: "receive",
    copy,
    generation,
    offers,
    fromAddr: nodeAddress(source),
  });
  if ((await ask(context, source.id, { action: "version", copy })).message !== version)
    throw invalid("the local copy changed during the transfer");
  return { generation, fingerprint, pausedFor, time: began + delay, offeredAt: offers[0].at };
}
