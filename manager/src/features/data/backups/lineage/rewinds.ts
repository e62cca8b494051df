// Data that has returned to an earlier state, usually with a disk snapshot. Its service runs, and the operator chooses a history.
import { maxOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Lineage, Rewind } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { ABSENT, type WithMeta } from "@creel/shared/kind";
import { REWINDS } from "@creel/shared/kinds/backups";
import { lastGenerationBefore } from "@creel/shared/lineage";
import { type DetectedProblem, serviceSubject } from "../../../../diagnostics/causes/problem.ts";
import { forgottenMoveAdvice, wasRestoredSince } from "../../../../state/locations/mod.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { allInstances } from "../../../volume-inventory/instances.ts";
import { writersOf } from "../../../volume-inventory/labels.ts";
import { formatToSecond } from "../../../volume-inventory/times.ts";
import { formatVolumeName, type VolumeInstance } from "../../../volume-inventory/volume-instance.ts";
import type { Evidence } from "./evidence.ts";

/** The value of `--snapshot` that restores the history from before a rewind. */
export const NEWER = "newer";

export const rewindId = ({ nodeId, name }: Pick<VolumeInstance, "nodeId" | "name">): string =>
  `${nodeId} ${name}`;

/** The instance's rewind, unless a restore has settled it. */
export function rewindOf(view: StoreView, instance: VolumeInstance): WithMeta<Rewind> | undefined {
  const rewind = view.list(REWINDS).find(({ id }) => id === rewindId(instance));
  return rewind && !wasRestoredSince(view, instance.name, rewind.meta.createdAt) ? rewind : undefined;
}

/** Records the newest of the copies that have writes which the data lacks, or ends a rewind that the operator has settled. */
export function rewindWrites(
  view: StoreView,
  { name, nodeId }: VolumeInstance,
  lineage: Lineage,
  newer: Pick<Evidence, "source" | "time">[],
): ObjectWrite[] {
  const id = rewindId({ name, nodeId });
  const stored = view.of(REWINDS).get(id);
  const newerTime = maxOf(
    newer.map(({ time }) => time),
    0,
  );
  const source = newer.find(({ time }) => time === newerTime)?.source;
  if (!source) return stored && lineage.chosenAt >= stored.newerTime ? [REWINDS.remove(id)] : [];
  if (stored && stored.newerTime >= newerTime) return [];
  const dataTime = lastGenerationBefore(lineage, newerTime);
  return [
    REWINDS.put(
      { id, meta: undefined, name, nodeId, dataTime, newerTime, source },
      stored?.meta?.version ?? ABSENT,
    ),
  ];
}

/** The instances that have an open rewind. */
export function rewoundInstances(view: StoreView): { instance: VolumeInstance; rewind: WithMeta<Rewind> }[] {
  return (view.of(REWINDS).size > 0 ? allInstances(view) : []).flatMap((instance) => {
    const rewind = rewindOf(view, instance);
    return rewind ? { instance, rewind } : [];
  });
}

/** The commands for the two choices. */
export function rewindAdvice({ name, hostname, series }: VolumeInstance): string[] {
  const from = series === name ? "" : ` --from ${hostname}`;
  return [
    `to get the newer data back: creel backup restore ${name} --snapshot ${NEWER}${from}`,
    `to go on with the older data: creel volume adopt ${name} ${hostname}`,
  ];
}

export function rewindProblems(view: StoreView): DetectedProblem[] {
  return rewoundInstances(view).flatMap(({ instance, rewind }): DetectedProblem | [] => {
    const service = writersOf(instance.services, instance.name)[0] ?? instance.services[0];
    if (!service) return [];
    const { id, dataTime, newerTime, source, meta } = rewind;
    return {
      ID: `rewind/${id.replace(" ", "/")}`,
      Kind: "older-data",
      Severity: "critical",
      Subject: serviceSubject(service),
      Summary: `${formatVolumeName(instance.name)} on ${instance.hostname} has returned to older data`,
      since: meta.createdAt,
      alertDelay: 0,
      causes: () => [
        `it lacks writes after about ${formatToSecond(dataTime)}, which its ${source} has until ${formatToSecond(newerTime)}`,
        ...[forgottenMoveAdvice(view, instance.name, instance)].filter((text) => text !== ""),
        ...rewindAdvice(instance),
      ],
    };
  });
}
