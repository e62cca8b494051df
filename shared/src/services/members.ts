// Services whose replicas are the members of a cluster of their own, such as etcd or Patroni.

import { STACK_LABEL } from "../docker/stack.ts";
import type { ServiceSpec, TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import { policyOf } from "../policy/policy.ts";

/** Pseudo exit codes for a check that timed out or could not be started. */
export const CHECK_FAILURES = { timeout: -1, notStarted: -2 } as const;

/** Leaves space for the slot number in a host name. */
const MAX_NAME_LENGTH = 56;

/** Copies the member settings from the policy into the task spec, where nodes read them. */
export function withMembers(spec: ServiceSpec): ServiceSpec {
  // pass a copy, because `policyOf` caches by identity and the caller may still change the spec
  const { members } = policyOf({ ...spec });
  return members ? { ...spec, task: { ...spec.task, members } } : spec;
}

/** A member's name within its stack: `db-1`. */
export function memberName(service: string, labels: Record<string, string>, slot: number | string): string {
  const prefix = `${labels[STACK_LABEL]}_`;
  const short = STACK_LABEL in labels && service.startsWith(prefix) ? service.slice(prefix.length) : service;
  return `${short.slice(0, MAX_NAME_LENGTH)}-${slot}`;
}

/** The template of the host name of a service's tasks; empty for the default. */
export function hostnameTemplate(service: string, labels: Record<string, string>, spec: TaskSpec): string {
  return spec.container?.hostname || (spec.members ? memberName(service, labels, "{{.Task.Slot}}") : "");
}
