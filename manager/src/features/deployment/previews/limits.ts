// Resource limits for the services of previews.

import { CreelError } from "@creel/shared";
import { binarySize } from "@creel/shared/amounts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deploy, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { RunOptions } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { type Mount, Resources } from "@creel/shared/gen/engine/v1/container.ts";
import { type PreviewLimits, previewLimits, previewOf } from "@creel/shared/kinds/previews";
import { policyOf, sectionOf } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import type { AdjustedSpec } from "../../../control/proposal.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

const MAX_PIDS = 2_048;
/** Under CPU contention, a task with the default 1,024 shares gets ten times as much. */
const CPU_SHARES = 100;
/** The OOM killer picks these tasks first. */
const OOM_SCORE = 1_000;

/** Brings a service within the limits if it is a preview's. */
export function fitService(spec: ServiceSpec, view: StoreView): AdjustedSpec {
  return previewOf(view, stackOf({ spec }))
    ? applyPreviewLimits(spec, previewLimits(view))
    : { spec, warnings: [] };
}

/** Applies the limits to a deployment's specs too, so that they compare equal to the stored services. */
export function fitContent(content: StackContent, { stack, preview }: Deploy, view: StoreView): StackContent {
  if (!preview && !previewOf(view, stack)) return content;
  const limits = previewLimits(view);
  return {
    ...content,
    services: content.services.map((each) => ({ ...each, spec: applyPreviewLimits(each.spec, limits).spec })),
  };
}

/** Caps the limits, removes reservations and backups, and gives the spec the lowest CPU and memory priority. */
export function applyPreviewLimits(spec: ServiceSpec, { memory, nanoCpus }: PreviewLimits): AdjustedSpec {
  const { task } = spec;
  const { container, limits = Resources.fromPartial({}), reservations } = task;
  const atMost = (most: number, given: number) => (given > 0 ? Math.min(given, most) : most);
  const lowered = [
    ...(limits.memory > memory ? [`${binarySize(memory)} of memory`] : []),
    ...(limits.nanoCpus > nanoCpus ? [`${nanoCpus / 1e9} CPUs`] : []),
  ];
  const withStack = (mount: Mount): Mount =>
    isNamedVolume(mount)
      ? {
          ...mount,
          volumeLabels: { ...withoutBackups(mount.volumeLabels), [STACK_LABEL]: stackOf({ spec }) ?? "" },
        }
      : mount;
  const runOptions = RunOptions.fromPartial({
    ...container.runOptions,
    cpuShares: CPU_SHARES,
    memoryReservation: undefined,
    memorySwap: undefined,
    oomKillDisable: undefined,
    blkioWeight: undefined,
    blkioWeightDevice: [],
  });
  const keepsDevices =
    reservations && Object.keys(reservations.generic).length + reservations.named.length > 0;
  return {
    spec: {
      ...spec,
      labels: { ...withoutBackups(spec.labels), "creel.backup": "false" },
      absentSections: spec.absentSections.filter((name) => name !== "Resources" && name !== "Limits"),
      task: {
        ...task,
        limits: {
          ...limits,
          memory: atMost(memory, limits.memory),
          nanoCpus: atMost(nanoCpus, limits.nanoCpus),
          pidsLimit: atMost(MAX_PIDS, limits.pidsLimit),
        },
        // Reservations could block production tasks. Device reservations are kept only so that the isolation check rejects
        // them.
        reservations: keepsDevices ? reservations : undefined,
        container: {
          ...container,
          labels: withoutBackups(container.labels),
          mounts: container.mounts.map(withStack),
          oomScoreAdj: OOM_SCORE,
          runOptions,
        },
      },
    },
    warnings:
      lowered.length > 0
        ? [`service ${spec.name} gets ${lowered.join(" and ")}: that is the limit for previews`]
        : [],
  };
}

function withoutBackups(labels: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => sectionOf(name) !== "backup"));
}

/** Rejects a service that would take its preview over the task limit. */
export function checkTaskLimit(spec: ServiceSpec, existing: ServiceSpec | undefined, view: StoreView): void {
  const stack = stackOf({ spec });
  if (!previewOf(view, stack) || (existing && maxTaskCount(spec) <= maxTaskCount(existing))) return;
  const others = view.servicesOfStack(stack).filter((each) => each.spec.name !== spec.name);
  const count = others.reduce((sum, each) => sum + maxTaskCount(each.spec), maxTaskCount(spec));
  const { maxTasks } = previewLimits(view);
  if (count > maxTasks)
    throw new CreelError("preview_limit", {
      message: `a preview may have ${maxTasks} tasks, and with ${spec.name} this one would have ${count}`,
      option: "--max-tasks",
    });
}

/** Ignores global services, which previews cannot have. */
function maxTaskCount(spec: ServiceSpec): number {
  const { mode } = spec;
  if (mode?.$case === "replicatedJob") return mode.value.maxConcurrent || 1;
  return Math.max(
    mode?.$case === "replicated" ? mode.value.replicas : 1,
    policyOf(spec).wantedScaling?.max ?? 0,
  );
}
