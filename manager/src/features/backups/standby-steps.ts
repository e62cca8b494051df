// Steps that update a standby copy, for a refresh or a promotion. A new generation takes effect only once it is stored in Raft.

import { CreelError, invalid, type NonEmpty, sleep } from "@creel/shared";
import { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { StandbyStep, type StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { nodeAddress } from "../../cluster/grpc/addresses.ts";
import { nodeName } from "../../diagnostics/task-texts.ts";
import type { ControllerContext } from "../../orchestration/controllers/controller.ts";
import { isDown } from "../../state/store/mod.ts";
import { writerOf } from "./recovery.ts";
import { runVolumeStep } from "./steps.ts";
import type { VolumeInstance } from "./volume-instance.ts";

const WATCH_MS = 1_000;
const PREFETCH_MS = 10 * 60_000;

const randomId = ({ random }: ControllerContext): string => Buffer.from(random.bytes(6)).toString("hex");

/** Runs a step on a node. The node cancels any earlier step for this copy, and rejects steps with a stale record version. */
export async function runStandbyStep(
  { view, peers, signal, clock }: ControllerContext,
  nodeId: string,
  step: Pick<StandbyStep, "action" | "copy"> & Partial<StandbyStep>,
): Promise<StepResult> {
  const node = view().node(nodeId);
  if (!node || isDown(node)) throw invalid(`${nodeName(view(), nodeId)} is down`);
  const { id, meta } = step.copy;
  const kind = { $case: "standby", value: StandbyStep.fromPartial(step) } as const;
  const limit = step.action === "prefetch" && { timeoutMs: PREFETCH_MS };
  // Abort once the node is marked down: a dead connection takes minutes to fail, and would block the next refresh.
  const finished = new AbortController();
  const either = AbortSignal.any([signal, finished.signal]);
  const rejectWhenDown = async (): Promise<never> => {
    while (!either.aborted && !isDown(view().node(nodeId))) await sleep(clock, WATCH_MS, either);
    throw invalid(`${nodeName(view(), nodeId)} is down`);
  };
  const request = { operationId: `standby-${id}-${writerOf(view())}`, version: meta?.version ?? 0 };
  return await Promise.race([
    runVolumeStep(peers, node, kind, { ...request, signal: either, ...limit }),
    rejectWhenDown(),
  ]).finally(() => finished.abort());
}

/** Fails if the record has changed meanwhile. */
export async function updateStandbyCopy(
  { view, propose }: ControllerContext,
  copy: StandbyCopy,
  change: Partial<StandbyCopy>,
): Promise<StandbyCopy> {
  await propose([write([STANDBY_COPIES.put({ ...copy, ...change }, copy.meta?.version ?? ABSENT)])]);
  const stored = view().of(STANDBY_COPIES).get(copy.id);
  if (!stored) throw new CreelError("out_of_sequence");
  return stored;
}

/** The record of a copy that has no node yet. */
export function blankCopy(context: ControllerContext, instances: NonEmpty<VolumeInstance>): StandbyCopy {
  const sources = instances.map(({ name, createdAt }) => ({ name, createdAt }));
  return StandbyCopy.fromPartial({ id: randomId(context), sourceNodeId: instances[0].nodeId, sources });
}

/** Removes unfinished generations, and forgets one that the node has lost. `capacity` is the node's free space. */
export async function prepareStandby(
  context: ControllerContext,
  copy: StandbyCopy,
): Promise<{ copy: StandbyCopy; capacity: number | undefined }> {
  const { ready, numbers } = await runStandbyStep(context, copy.nodeId, { action: "prune", copy });
  const emptied = { generation: "", time: 0, offeredAt: 0, fingerprint: "" };
  return {
    copy: !ready && copy.generation ? await updateStandbyCopy(context, copy, emptied) : copy,
    capacity: numbers.capacity,
  };
}

/** Transfers the next generation to the standby node, and returns the changes to the record. */
export async function transferGeneration(
  context: ControllerContext,
  copy: StandbyCopy,
  { capacity, last }: Pick<StandbyStep, "capacity" | "last">,
): Promise<Partial<StandbyCopy>> {
  const startedAt = Math.floor(context.clock.now());
  const source = context.view().node(copy.sourceNodeId);
  const { captured } = await runStandbyStep(context, copy.sourceNodeId, {
    action: "capture",
    copy,
    capacity,
    last,
  });
  if (!captured || !source) throw invalid("its node has captured nothing");
  const { offers, fingerprint, delay, version, pausedFor } = captured;
  if (!offers[0]) return { time: startedAt };
  const generation = randomId(context);
  await runStandbyStep(context, copy.nodeId, {
    action: "receive",
    copy,
    generation,
    offers,
    fromAddr: nodeAddress(source),
  });
  if ((await runStandbyStep(context, source.id, { action: "version", copy, last })).message !== version)
    throw invalid("the local copy changed during the transfer");
  return { generation, fingerprint, pausedFor, time: startedAt + delay, offeredAt: offers[0].at };
}
