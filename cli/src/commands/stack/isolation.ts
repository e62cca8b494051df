// Prevents an environment or preview from using the data, secrets, networks and hosts of the project's other environments.

import { resolve } from "node:path";
import { invalid } from "@creel/shared/errors";
import type { DeployedService } from "../../compose/convert/deployment.ts";
import type { StackObjects } from "../../compose/existing.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { ResolvedPath } from "../../compose/paths/resolve.ts";
import type { Context } from "../../context.ts";
import { findEnvironments, mayShareCluster } from "../../environments/file.ts";
import {
  declaredUses,
  overlap,
  type ResourceReferences,
  type ResourceUse,
  usesOf,
} from "../../environments/overlap.ts";
import { ENVIRONMENTS_FILE } from "../../project-files.ts";
import { describeEnvironment, type StackEnvironment } from "../../stack-environment.ts";
import { stackFilter } from "./objects.ts";

const ADVICE = `Give each its own, for example with a variable in the name, or mount it with :ro. To share one on purpose, list its name under shared in ${ENVIRONMENTS_FILE}`;

function otherEnvironments({ stack }: StackEnvironment): StackEnvironment[] {
  return [...(findEnvironments(process.cwd())?.values() ?? [])].filter((each) => each.stack !== stack);
}

/** Rejects a deployment that would start sharing a resource with another environment. Existing sharing only causes a warning. */
export async function checkEnvironmentIsolation(
  { environment, client, warn }: Context,
  { folder }: LoadedStack,
  {
    services,
    resolvedPaths,
    objects,
  }: { services: DeployedService[]; resolvedPaths: ResolvedPath[]; objects: StackObjects },
): Promise<void> {
  if (!environment) return;
  const networks = new Map(objects.networks.map(({ Id, Name }) => [Id, Name]));
  const usedBy = (all: { Spec: unknown }[]): ResourceUse[] =>
    usesOf(
      all.map(({ Spec }) => Spec as ResourceReferences),
      networks,
    );
  // If the client runs on a node, an uploaded directory may be one that another environment writes to.
  const sent = resolvedPaths
    .filter(({ kind }) => kind === "sent")
    .map(({ shown }): ResourceUse => ({ kind: "path", name: resolve(folder, shown), readOnly: true }));
  // A preview's other resources are either private to it or were allowed by an admin.
  const wanted = [...usedBy(services), ...sent].filter(({ kind }) => !environment.preview || kind === "path");
  const present = usedBy(objects.services);
  const subject = describeEnvironment(environment);
  const conflicts: string[] = [];
  const neighbours = await Promise.all(
    otherEnvironments(environment).map(async (other) => ({
      other,
      running: await client.call("GET /services", { query: stackFilter(other.stack) }),
    })),
  );
  for (const { other, running } of neighbours) {
    const theirs = [
      ...usedBy(running),
      ...(!environment.preview && mayShareCluster(environment, other)
        ? declaredUses(other, process.cwd())
        : []),
    ];
    const shared = [...environment.shared, ...other.shared];
    const [all = [], old = []] = [wanted, present].map((uses) => overlap(uses, theirs, shared));
    if (all.some((each) => !old.includes(each)))
      conflicts.push(`${subject} would share resources with ${other.name}: ${all.join(", ")}`);
    else if (all.length > 0)
      warn(`WARNING: ${subject} shares resources with ${other.name}: ${all.join(", ")}. ${ADVICE}`);
  }
  if (conflicts.length > 0) throw invalid([...conflicts, ADVICE].join("\n"));
}

/** Maps volume names to the other environments that declare them and may run on the same cluster. */
export function volumesOfOtherEnvironments({ environment }: Context): Map<string, string> {
  const others = environment
    ? otherEnvironments(environment).filter((each) => mayShareCluster(environment, each))
    : [];
  return new Map(
    others.flatMap((other) =>
      declaredUses(other, process.cwd())
        .filter(({ kind }) => kind === "volume")
        .map(({ name }): [string, string] => [name, other.name]),
    ),
  );
}
