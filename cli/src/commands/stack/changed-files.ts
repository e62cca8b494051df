import { isDeepStrictEqual } from "node:util";
import type { Service } from "@creel/shared/api/services";
import { messageOf } from "@creel/shared/errors";
import { Values } from "../../compose/convert/places.ts";
import type { LoadedStack } from "../../compose/load.ts";
import { placePaths } from "../../compose/paths/places.ts";
import type { Context } from "../../context.ts";
import type { FileOptions } from "./files.ts";
import { fetchObjects, shortName } from "./objects.ts";
import { filesInUse } from "./run-spec.ts";
import { clusterPaths } from "./up/cluster-paths.ts";
import { askForPaths } from "./up/inspect.ts";

/** Under Compose, a restart picks up edited bind mounts. Here it does not, so this names them. It never fails. */
export async function warnOfChangedFiles(
  context: Context,
  stack: string,
  services: Service[],
  o: FileOptions,
): Promise<void> {
  const sentTo = ({ Spec }: Service) =>
    (Spec.TaskTemplate.ContainerSpec.SentFiles ?? []).filter(({ Parts }) => Parts.length > 0);
  const sent = new Map(
    services
      .filter((each) => sentTo(each).length > 0)
      .map((each) => [shortName(stack, each.Spec.Name), sentTo(each)]),
  );
  const [first] = sent.keys();
  try {
    const files = first && (await filesInUse(context, first, o));
    if (!files) return;
    const local = await localParts(context, stack, files, [...sent.keys()]);
    for (const [key, deployed] of sent) {
      const changed = deployed.filter(
        ({ Source, Parts }) => !isDeepStrictEqual(local.get(Source) ?? Parts, Parts),
      );
      const paths = [...new Set(changed.map(({ Source }) => Source))].join(", ");
      if (paths)
        context.warn(
          `WARNING: ${key} restarts without your changes to ${paths}: to upload them, run creel up ${targetFlag(context)}${key}`,
        );
    }
  } catch (error) {
    context.warn(
      `WARNING: a restart keeps the deployed files, and they could not be compared with yours: ${messageOf(error)}`,
    );
  }
}

function targetFlag({ environment }: Context): string {
  if (!environment) return "";
  return environment.preview ? `--preview ${environment.name} ` : `-e ${environment.name} `;
}

/** By mounted path, the ids of the chunks that `creel up` would deploy. */
async function localParts(
  context: Context,
  stack: string,
  files: LoadedStack,
  keys: string[],
): Promise<Map<string, string[]>> {
  const [paths, { services }] = await Promise.all([
    askForPaths(context, stack, files),
    fetchObjects(context.client, stack),
  ]);
  const places = [...placePaths(stack, files, clusterPaths(stack, paths, services), { keys }).values()];
  const values = new Values(stack);
  return new Map(
    places
      .filter(({ kind, record }) => kind === "sent" && record.Kind !== "data")
      .map(({ root, files: tree }) => [root, Array.isArray(tree) ? tree : values.addParts(tree)]),
  );
}
