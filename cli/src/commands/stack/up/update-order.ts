import { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { type PolicySpec, policyOf } from "@creel/shared/policy";
import type { StackServiceSpec } from "../../../compose/convert/specs.ts";
import { specLabels } from "../../../policy.ts";

/** What the order depends on, beside labels and mounts. */
interface Ordering {
  Mode: { Replicated?: { Replicas?: number }; ReplicatedJob?: object; GlobalJob?: object };
  UpdateConfig?: { Order?: string };
  EndpointSpec?: { Ports?: { TargetPort: number; PublishMode: string }[] };
}

/** Whether an update starts a service's new tasks beside the old ones, as far as its labels, ports and mounts decide that. */
export function startsFirst(spec: StackServiceSpec): boolean {
  const { Mode, UpdateConfig, EndpointSpec }: Ordering = spec;
  if (Mode.ReplicatedJob || Mode.GlobalJob) return false;
  const ports = (EndpointSpec?.Ports ?? []).map((port) => ({
    targetPort: port.TargetPort,
    publishMode: port.PublishMode,
  }));
  const mounts = (spec.TaskTemplate.ContainerSpec.Mounts ?? []).map(({ Type, Source, ReadOnly }) =>
    Mount.fromPartial({ type: Type, source: Source, readOnly: ReadOnly }),
  );
  const order = UpdateConfig?.Order ?? "";
  const known: PolicySpec = {
    labels: specLabels(spec),
    mode: { $case: "replicated", value: { replicas: Mode.Replicated?.Replicas ?? 1 } },
    update: { order, parallelism: 1, delay: 0, failureAction: "", monitor: 0, maxFailureRatio: 0 },
    endpoint: { ports },
    task: { container: { mounts } },
  };
  return policyOf(known, { awaitedAs: [], looksOneOff: false }).updates.order === "start-first";
}
