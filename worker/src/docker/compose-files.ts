// The files that Compose started a project with, according to its labels.
import { resolve } from "node:path";
import type { ComposeFiles, DockerQuery } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ListedContainer } from "./client.ts";
import { readSmallFile } from "./files.ts";

/** `replicas`: newest first. Compose labels only the containers that it recreates, so the newest one counts. */
export async function composeFiles(
  replicas: ListedContainer[],
  { file }: DockerQuery,
): Promise<ComposeFiles | undefined> {
  const label = (name: string): string => replicas[0]?.Labels?.[`com.docker.compose.project.${name}`] ?? "";
  const folder = label("working_dir");
  if (!folder.startsWith("/")) return undefined;
  const pathsIn = (name: string): string[] =>
    label(name)
      .split(",")
      .flatMap((path) => (path ? resolve(folder, path) : []));
  const content = file ? await readSmallFile(file) : undefined;
  return { folder, configFiles: pathsIn("config_files"), envFiles: pathsIn("environment_file"), content };
}
