// Keeps an environment or preview from the data, secrets, networks and hosts of the project's other environments.

import { relative, resolve } from "node:path";
import { invalid } from "@creel/shared/errors";
import type { DeployedService } from "../../compose/convert/deployment.ts";
import type { StackObjects } from "../../compose/existing.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { Place } from "../../compose/paths/places.ts";
import type { Context } from "../../context.ts";
import { ENVIRONMENTS_FILE, findEnvironments, mayMeet } from "../../environments/file.ts";
import {
  commonSecretFiles,
  overlap,
  type Use,
  type UsingSpec,
  usesOf,
  writtenUses,
} from "../../environments/overlap.ts";
import type { StackEnvironment } from "../../stack-environment.ts";
import { stackFilter } from "./objects.ts";

const ADVICE = `Give each its own, for example with a variable in the name, or mount it with :ro. To share one on purpose, list its name under shared in ${ENVIRONMENTS_FILE}`;

function neighboursOf({ stack }: StackEnvironment): StackEnvironment[] {
  return [...(findEnvironments(process.cwd())?.values() ?? [])].filter((each) => each.stack !== stack);
}

/** Refuses a deployment that begins to use what another environment has. What the stack uses already gets a warning. */
export async function checkNeighbours(
  { environment, client, warn }: Context,
  { folder, model }: LoadedStack,
  { services, places, objects }: { services: DeployedService[]; places: Place[]; objects: StackObjects },
): Promise<void> {
  if (!environment) return;
  const networks = new Map(objects.networks.map(({ Id, Name }) => [Id, Name]));
  const usedBy = (all: { Spec: unknown }[]): Use[] =>
    usesOf(
      all.map(({ Spec }) => Spec as UsingSpec),
      networks,
    );
  // on a node, a folder that is sent may be the one that another environment writes to
  const sent = places
    .filter(({ kind }) => kind === "sent")
    .map(({ shown }): Use => ({ kind: "path", name: resolve(folder, shown), isReadOnly: true }));
  // all else of a preview is its own, or an admin has allowed it
  const wanted = [...usedBy(services), ...sent].filter(({ kind }) => !environment.preview || kind === "path");
  const present = usedBy(objects.services);
  const what = `${environment.preview ? "preview" : "environment"} ${environment.name}`;
  const refusals: string[] = [];
  const neighbours = await Promise.all(
    neighboursOf(environment).map(async (other) => ({
      other,
      running: await client.call("GET /services", { query: stackFilter(other.stack) }),
    })),
  );
  for (const { other, running } of neighbours) {
    const theirs = [
      ...usedBy(running),
      ...(!environment.preview && mayMeet(environment, other) ? writtenUses(other, process.cwd()) : []),
    ];
    const shared = [...environment.shared, ...other.shared];
    for (const file of commonSecretFiles(model.secrets, other, process.cwd()))
      if (!shared.includes(file))
        warn(
          `WARNING: ${what} has the same secret as ${other.name}, from ./${relative(folder, file)}: give each its own with creel env set, or list the path under shared in ${ENVIRONMENTS_FILE}`,
        );
    const [all = [], old = []] = [wanted, present].map((uses) => overlap(uses, theirs, shared));
    if (all.some((each) => !old.includes(each)))
      refusals.push(`${what} would use what ${other.name} has: ${all.join(", ")}`);
    else if (all.length > 0)
      warn(`WARNING: ${what} uses what ${other.name} has: ${all.join(", ")}. ${ADVICE}`);
  }
  if (refusals.length > 0) throw invalid([...refusals, ADVICE].join("\n"));
}

/** The volumes in the files of other environments that may be on the same cluster, each with that environment's name. */
export function volumesOfNeighbours({ environment }: Context): Map<string, string> {
  const others = environment ? neighboursOf(environment).filter((each) => mayMeet(environment, each)) : [];
  return new Map(
    others.flatMap((other) =>
      writtenUses(other, process.cwd())
        .filter(({ kind }) => kind === "volume")
        .map(({ name }): [string, string] => [name, other.name]),
    ),
  );
}
