import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { Install, type Measured, StandbyStep, type Step } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { REPLACED_LABEL } from "@creel/shared/volume-mounts";
import type { StoreView } from "../../../state/store/mod.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";

const TIMEOUT_MS = 3_600_000;

/** What a controller and a request both have. */
export interface StepAccess {
  peers: NodeConnector;
  signal?: AbortSignal;
}

/** Undefined if the copy no longer exists. */
export function measure(access: StepAccess, view: StoreView, copy: KeptCopy): Promise<Measured | undefined> {
  const { name, standby } = copy;
  const step: Step["kind"] = standby
    ? { $case: "standby", value: StandbyStep.fromPartial({ action: "measure", copy: standby }) }
    : { $case: "keptCopy", value: { action: "measure", name } };
  return run(access, view, copy, step);
}

export async function removeData(access: StepAccess, view: StoreView, copy: KeptCopy): Promise<void> {
  const { id, name, standby } = copy;
  const step: Step["kind"] = standby
    ? { $case: "standby", value: StandbyStep.fromPartial({ action: "prune", copy: { id } }) }
    : { $case: "keptCopy", value: { action: "remove", name } };
  await run(access, view, copy, step);
}

/**
 * Gives a kept volume a name that no service mounts, and the label by which it is discovered. An empty volume stays
 * under the old name if a stopped container mounts it.
 */
export async function setAside(
  { peers, signal }: StepAccess,
  node: Node,
  name: string,
  newName: string,
): Promise<void> {
  const value = Install.fromPartial({
    volumes: [newName],
    take: { [newName]: name },
    labels: { [REPLACED_LABEL]: name },
    suffix: "replaced",
    isMove: true,
  });
  await runVolumeStep(peers, node, { $case: "install", value }, { signal, timeoutMs: TIMEOUT_MS });
}

async function run(
  { peers, signal }: StepAccess,
  view: StoreView,
  { nodeId }: KeptCopy,
  step: Step["kind"],
): Promise<Measured | undefined> {
  const node = view.requireNode(nodeId);
  return (await runVolumeStep(peers, node, step, { signal, timeoutMs: TIMEOUT_MS })).measured;
}
