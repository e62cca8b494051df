// Converts the details of a Docker project for clients.
import { invalid } from "@creel/shared";
import type { DockerFiles } from "@creel/shared/api/docker";
import type { DockerSurvey } from "@creel/shared/gen/cluster/v1/docker.ts";

/** The Compose project's files; empty for a Swarm stack. */
export function toDockerFiles(project: string, surveys: DockerSurvey[]): DockerFiles {
  const [survey, second] = surveys.filter(({ compose }) => compose);
  if (second) throw invalid(`several nodes have a Compose project ${project}: choose one with --docker-node`);
  const { folder = "", configFiles = [], envFiles = [], content } = survey?.compose ?? {};
  return {
    Folder: folder,
    ComposeFiles: configFiles,
    EnvFiles: envFiles,
    Running: [...new Set(survey?.containers.flatMap(({ service, running }) => (running && service) || []))],
    Content: content?.toString("base64"),
  };
}
