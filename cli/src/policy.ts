// Resolves service policies from compose services and API specs. Only some fields are used, so the managers' policy may differ.
import { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import type { Labels } from "@creel/shared/labels";
import { effectiveLabels, policyOf, type ServicePolicy, type StackContext } from "@creel/shared/policy";

interface ComposeService {
  labels?: Labels | undefined;
  deploy?: { labels?: Labels | undefined } | undefined;
}

interface ApiSpec {
  Labels?: Labels | null | undefined;
  TaskTemplate?: { ContainerSpec?: { Labels?: Labels | null | undefined; Mounts?: ApiMount[] | null } };
  Mode?: { Replicated?: { Replicas?: number | null } | null };
  UpdateConfig?: { Order?: string | null } | null;
  EndpointSpec?: { Ports?: { TargetPort?: number | null; PublishMode?: string | null }[] | null } | null;
}

type ApiMount = {
  Type?: string | null;
  Source?: string | null;
  Target?: string | null;
  ReadOnly?: boolean | null;
  VolumeOptions?: {
    DriverConfig?: { Name?: string | null; Options?: Labels | null } | null;
    Labels?: Labels | null;
  } | null;
};

/** The fields of an API mount that decide its kind and place. */
export function engineMount({ Type, Source, Target, ReadOnly, VolumeOptions }: ApiMount): Mount {
  return Mount.fromPartial({
    type: Type ?? "",
    source: Source ?? "",
    target: Target ?? "",
    readOnly: ReadOnly ?? false,
    volumeDriver: VolumeOptions?.DriverConfig?.Name ?? "",
    volumeOptions: VolumeOptions?.DriverConfig?.Options ?? {},
  });
}

/** The merged service and container labels of an API spec. */
export function specLabels({ Labels, TaskTemplate }: ApiSpec): Labels {
  return effectiveLabels({
    labels: Labels ?? {},
    task: { container: { labels: TaskTemplate?.ContainerSpec?.Labels ?? {} } },
  });
}

/** The merged `deploy.labels` and `labels` of a compose service. */
export function composeLabels(service: ComposeService | undefined): Labels {
  return effectiveLabels({
    labels: service?.deploy?.labels ?? {},
    task: { container: { labels: service?.labels ?? {} } },
  });
}

/** The policy of an API spec, assuming replicated mode. */
export function policyOfSpec(spec: ApiSpec, stack?: StackContext): ServicePolicy {
  const { Mode, UpdateConfig, EndpointSpec, TaskTemplate } = spec;
  const mounts = (TaskTemplate?.ContainerSpec?.Mounts ?? []).map(engineMount);
  const ports = (EndpointSpec?.Ports ?? []).map(({ TargetPort, PublishMode }) => ({
    targetPort: TargetPort ?? 0,
    publishMode: PublishMode ?? "",
  }));
  const mode = { $case: "replicated", value: { replicas: Mode?.Replicated?.Replicas ?? 1 } } as const;
  const update = { order: UpdateConfig?.Order ?? "" };
  return policyOf(
    { labels: specLabels(spec), mode, update, endpoint: { ports }, task: { container: { mounts } } },
    stack,
  );
}

/** The policy of a compose service. */
export function policyOfService(service: ComposeService | undefined): ServicePolicy {
  return policyOf({ labels: composeLabels(service) });
}
