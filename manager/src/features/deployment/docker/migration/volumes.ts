// Copies volumes in either direction, like a volume move: incremental passes while the application runs, a final pass, then the
// swap.

import { messageOf } from "@creel/shared";
import type { MigratedVolume, Migration } from "@creel/shared/gen/cluster/v1/docker.ts";
import { nodeName } from "../../../../state/task-texts.ts";
import type { StepIo } from "../../../base/procedures/procedure.ts";
import { repeatPasses, replacedAt } from "../../../data/volume-operations/move-and-restore.ts";
import {
  type MigrationProgress,
  type MigrationRound,
  plansOf,
  runInDocker,
  runOnNode,
  settleAllOrThrow,
  withPlans,
} from "./work.ts";

const laneOf = (direction: Migration["direction"], index: number): string => `${direction}${index}`;
const targetOf = ({ direction }: Migration, { name, path }: MigratedVolume): string =>
  direction === "forward" ? name : path;
const isSame = (a: MigratedVolume, b: MigratedVolume): boolean => a.nodeId === b.nodeId && a.name === b.name;

/** The volumes of all migrating stacks, without duplicates. */
function volumesOf({ data }: MigrationRound): MigratedVolume[] {
  const all = plansOf(data).flatMap((plan) => plan.volumes);
  return all.filter((volume) => all.find((each) => isSame(each, volume)) === volume);
}

function withVolumes({ data }: MigrationRound, copied: MigratedVolume[]): MigrationProgress {
  const current = (volume: MigratedVolume): MigratedVolume =>
    copied.find((each) => isSame(each, volume)) ?? volume;
  return { data: withPlans(data, (plan) => ({ ...plan, volumes: plan.volumes.map(current) })) };
}

async function copyPass(
  round: MigrationRound,
  io: StepIo,
  volume: MigratedVolume,
  index: number,
  last: boolean,
): Promise<MigratedVolume> {
  const { name, path, nodeId, copiedAt: changedSince } = volume;
  const { direction } = round.data;
  const ends =
    direction === "forward"
      ? { from: path, to: name, labels: volume.labels }
      : { from: name, to: path, labels: {} };
  const value = { ...ends, changedSince, last };
  const { copiedAt } = await runInDocker(
    round,
    io,
    nodeId,
    { $case: "copy", value },
    laneOf(direction, index),
  );
  return { ...volume, copiedAt };
}

/** Runs the first pass, for one volume per call. */
export async function copyVolumes(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const volumes = volumesOf(round);
  const [next, following] = volumes.filter(({ copiedAt }) => copiedAt === 0);
  if (!next) return {};
  if (round.procedure.message === "") return { waiting: `copying volume ${next.name}` };
  return {
    ...withVolumes(round, [await copyPass(round, io, next, volumes.indexOf(next), false)]),
    notes: [
      `Copied volume ${next.name} on ${nodeName(round.view, next.nodeId)}${round.data.direction === "back" ? " to Docker" : ""}`,
    ],
    ...(following && { waiting: `copying volume ${following.name}` }),
  };
}

/** Further passes, until little is left. */
export async function catchUp(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  let volumes = volumesOf(round);
  await repeatPasses(io.clock, async () => {
    volumes = await settleAllOrThrow(volumes.map((volume, i) => copyPass(round, io, volume, i, false)));
  });
  return withVolumes(round, volumes);
}

/** Fails if anything still writes to a volume. */
export async function lastPass(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  return withVolumes(
    round,
    await settleAllOrThrow(volumesOf(round).map((volume, i) => copyPass(round, io, volume, i, true))),
  );
}

/** Swaps the copies into place, and retains the previous content. */
export async function installVolumes(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const { data, procedure, view } = round;
  const suffix = replacedAt(procedure.meta?.createdAt ?? 0);
  const notes = await settleAllOrThrow(
    volumesOf(round).map(async (volume, i) => {
      const value = { volumes: [targetOf(data, volume)], suffix, labels: {}, take: {} };
      const lane = laneOf(data.direction, i);
      const { message } = await runOnNode(round, io, volume.nodeId, { $case: "install", value }, lane);
      return message
        ? [`The former content of ${volume.name} is kept in ${message} on ${nodeName(view, volume.nodeId)}`]
        : [];
    }),
  );
  return { notes: notes.flat() };
}

/** Removes the scratch copies. */
export async function removeScratch(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const warnings = new Set<string>();
  const remove = async ({ nodeId }: MigratedVolume, index: number): Promise<void> => {
    try {
      for (const lane of [laneOf("forward", index), laneOf("back", index)])
        await runOnNode(round, io, nodeId, { $case: "tidy", value: { uninstall: [] } }, lane);
    } catch (error) {
      warnings.add(
        `${nodeName(round.view, nodeId)} may have kept a scratch volume (${messageOf(error)}): see creel volume ls there`,
      );
    }
  };
  await Promise.all(volumesOf(round).map(remove));
  return { warnings: [...warnings] };
}
