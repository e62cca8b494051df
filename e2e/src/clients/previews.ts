import assert from "node:assert/strict";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { Project } from "./project.ts";

/** What `creel up --preview NAME --json` prints. */
export interface PreviewResult {
  Name: string;
  Stack: string;
  Result: string;
  Address: string;
  ExpiresAt: string;
  Error?: string;
}

/** Deploys a preview, which has to succeed. */
export async function upPreview(project: Project, name: string, ...more: string[]): Promise<PreviewResult> {
  const { code, stdout, stderr } = await project.run(["up", `--preview=${name}`, "--json", ...more]);
  assert.equal(code, 0, stdout + stderr);
  return JSON.parse(stdout);
}

/** The API lists, of the nodes and of the cluster, that still mention the stack. */
export async function tracesOfStack(lab: Lab, stack: string): Promise<string[]> {
  const ofNodes = ["/containers/json?all=1", "/volumes", "/images/json?digests=1", "/networks"];
  const ofCluster = [
    "/services",
    "/secrets",
    "/configs",
    "/creel/volumes",
    "/creel/deployments",
    "/creel/previews",
  ];
  const asked = [
    ...lab.nodes.flatMap(({ name }) => ofNodes.map((path) => [name, path] as const)),
    ...ofCluster.map((path) => ["node1", path] as const),
  ];
  const found = await Promise.all(
    asked.map(async ([node, path]) => {
      const answer = JSON.stringify(await lab.rest(node).get(path));
      return new RegExp(`${stack}[_"]`).test(answer) ? `${path} of ${node}` : [];
    }),
  );
  return found.flat();
}

/** The ids of the images that a node has. */
export async function imageIds(lab: Lab, node: string): Promise<string[]> {
  return (await lab.rest(node).get<{ Id: string }[]>("/images/json")).map(({ Id }) => Id).sort();
}
