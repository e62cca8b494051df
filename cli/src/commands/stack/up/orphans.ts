// Handles deployed services that are no longer in the compose files (orphans), or whose profiles are inactive.

import type { DeployBody } from "@creel/shared/api/stacks";
import { programKey } from "@creel/shared/databases";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { sharedData } from "@creel/shared/mount-kinds";
import { factsIn } from "@creel/shared/service-facts";
import { clusterName } from "../../../compose/convert/names.ts";
import { IMAGE, type StackServiceSpec } from "../../../compose/convert/specs.ts";
import { isTrue } from "../../../compose/find-files.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Context } from "../../../context.ts";
import { policyOfSpec } from "../../../policy.ts";
import type { PreparedDeployment } from "../prepared.ts";

/** The deployed services that the files do not declare under any profile. */
export function orphansOf(
  name: string,
  { model, inactive }: LoadedStack,
  { objects }: PreparedDeployment,
): StackServiceSpec[] {
  const declared = [...Object.keys(model.services), ...inactive].map((key) => clusterName(name, key));
  return objects.services
    .map(({ Spec }) => Spec)
    .filter(
      ({ Name, Labels }) => !factsIn(Labels).runOf && !declared.includes(factsIn(Labels).preStartOf ?? Name),
    );
}

/** The request fields that remove orphans but retain the services of inactive profiles. */
export function pruneFields(
  { warn }: Context,
  name: string,
  stack: LoadedStack,
  prepared: PreparedDeployment,
): Partial<DeployBody> {
  const deployed = prepared.objects.services.map(({ Spec }) => Spec.Name);
  const retained = stack.inactive.filter((key) => deployed.includes(clusterName(name, key)));
  if (retained.length === 0) return { Prune: true };
  for (const key of retained)
    warn(
      `service ${clusterName(name, key)} belongs to an inactive profile and keeps running: to remove it, use creel down ${key}`,
    );
  return { Partial: true, Remove: orphansOf(name, stack, prepared).map(({ Name }) => Name) };
}

/**
 * Warns about orphans that remain deployed. Returns a warning for each service that appears to be renamed, so that its old and
 * new versions would write to the same data. The managers refuse that for a database.
 */
export function checkOrphans(
  { warn }: Context,
  name: string,
  stack: LoadedStack,
  prepared: PreparedDeployment,
): string[] {
  if (isTrue(stack.lookup("COMPOSE_IGNORE_ORPHANS"))) return [];
  const deployed = prepared.objects.services.map(({ Spec }) => Spec.Name);
  const wanted = prepared.services.map(({ Spec }) => Spec);
  const warnings: string[] = [];
  for (const orphan of orphansOf(name, stack, prepared).filter(({ Labels }) => !factsIn(Labels).preStartOf)) {
    const sharedWith = (spec: StackServiceSpec) => sharedData(writtenBy(spec), writtenBy(orphan))[0]?.source;
    const sharing = wanted.filter(sharedWith);
    const renamed = sharing.find(
      (spec) => !deployed.includes(spec.Name) && programOf(spec) === programOf(orphan),
    );
    if (!renamed) {
      const data = sharing[0] ? `; it writes to ${sharedWith(sharing[0])}, as ${sharing[0].Name} does` : "";
      warn(
        `service ${orphan.Name} is no longer in the compose file but is still deployed${data}: to remove it, use creel up --prune`,
      );
      continue;
    }
    warnings.push(
      `service ${orphan.Name} is no longer in the compose file but still writes to ${sharedWith(renamed)}. The new service ${renamed.Name} runs the same program on that data. To replace the old service, use creel up --prune`,
    );
  }
  return warnings;
}

/** The mounts that a long-running service writes to. Empty for jobs and for services with 0 replicas. */
function writtenBy(spec: StackServiceSpec): Mount[] {
  const mode: { Replicated?: { Replicas?: number }; Global?: object } = spec.Mode;
  return mode.Global || (mode.Replicated && mode.Replicated.Replicas !== 0)
    ? policyOfSpec(spec).data.written
    : [];
}

function programOf({ Labels, TaskTemplate: { ContainerSpec } }: StackServiceSpec): string {
  const { Command: command = [], Args: args = [] } = ContainerSpec;
  return programKey({ image: Labels[IMAGE] ?? "", command, args });
}
