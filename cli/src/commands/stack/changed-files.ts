import { isDeepStrictEqual } from "node:util";
import type { Service } from "@creel/shared/api/services";
import { messageOf } from "@creel/shared/errors";
import { Values } from "../../compose/convert/bind-mounts.ts";
import type { LoadedStack } from "../../compose/load.ts";
import { resolveBindPaths } from "../../compose/paths/resolve.ts";
import type { Context } from "../../context.ts";
import type { FileOptions } from "./files.ts";
import { fetchObjects, keyOfService } from "./objects.ts";
import { filesInUse } from "./run-spec.ts";
import { clusterPaths } from "./up/cluster-paths.ts";
import { queryNodePaths } from "./up/inspect.ts";

/**
 * Warns about bind-mounted files that changed since their upload: unlike in Compose, a restart does not pick them up. Never
 * throws.
 */
export async function warnOfChangedFiles(
  context: Context,
  stack: string,
  services: Service[],
  o: FileOptions,
): Promise<void> {
  const uploadedFilesOf = ({ Spec }: Service) =>
    (Spec.TaskTemplate.ContainerSpec.SentFiles ?? []).filter(({ Parts }) => Parts.length > 0);
  const sent = new Map(
    services
      .filter((each) => uploadedFilesOf(each).length > 0)
      .map((each) => [keyOfService(each), uploadedFilesOf(each)]),
  );
  const [first] = sent.keys();
  try {
    const files = first && (await filesInUse(context, first, o));
    if (!files) return;
    const local = await localChunkIds(context, stack, files, [...sent.keys()]);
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

/** The IDs of the chunks that `creel up` would upload, by mounted path. */
async function localChunkIds(
  context: Context,
  stack: string,
  files: LoadedStack,
  keys: string[],
): Promise<Map<string, string[]>> {
  const [paths, { services }] = await Promise.all([
    queryNodePaths(context, stack, files),
    fetchObjects(context.client, stack),
  ]);
  const resolvedPaths = [
    ...resolveBindPaths(stack, files, clusterPaths(stack, paths, services), { keys }).values(),
  ];
  const values = new Values(stack);
  return new Map(
    resolvedPaths
      .filter(({ kind, record }) => kind === "sent" && record.Kind !== "data")
      .map(({ root, files: tree }) => [root, Array.isArray(tree) ? tree : values.addParts(tree)]),
  );
}
