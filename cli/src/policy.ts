// The policy of a service in the forms that the client has. It is resolved from fewer fields than the managers use.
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

/** The labels of a spec in the API's format, from both places. */
function specLabels({ Labels, TaskTemplate }: ApiSpec): Labels {
  return effectiveLabels({
    labels: Labels ?? {},
    task: { container: { labels: TaskTemplate?.ContainerSpec?.Labels ?? {} } },
  });
}

/** The labels of a compose file's service, from both places. */
export function composeLabels(service: ComposeService | undefined): Labels {
  return effectiveLabels({
    labels: service?.deploy?.labels ?? {},
    task: { container: { labels: service?.labels ?? {} } },
  });
}

/** What the labels of a spec in the API's format mean for a replicated service. */
export function policyOfSpec(spec: ApiSpec): ServicePolicy {
  return policyOf({ labels: specLabels(spec), mode: { $case: "replicated", value: { replicas: 1 } } });
}

/** What the labels of a compose file's service mean. */
export function policyOfService(service: ComposeService | undefined): ServicePolicy {
  return policyOf({ labels: composeLabels(service) });
}
