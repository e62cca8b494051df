// Resolves service policies from compose services and API specs. Only labels are used, so the managers' policy may differ.
import type { Labels } from "@creel/shared/labels";
import { effectiveLabels, policyOf, type ServicePolicy } from "@creel/shared/policy";

interface ComposeService {
  labels?: Labels | undefined;
  deploy?: { labels?: Labels | undefined } | undefined;
}

interface ApiSpec {
  Labels?: Labels | null | undefined;
  TaskTemplate?: { ContainerSpec?: { Labels?: Labels | null | undefined } };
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
export function policyOfSpec(spec: ApiSpec): ServicePolicy {
  return policyOf({ labels: specLabels(spec), mode: { $case: "replicated", value: { replicas: 1 } } });
}

/** The policy of a compose service. */
export function policyOfService(service: ComposeService | undefined): ServicePolicy {
  return policyOf({ labels: composeLabels(service) });
}
