// Queries the dockerd on each node.
import { invalid, messageOf } from "@creel/shared";
import {
  DockerQuery,
  DockerResult,
  type DockerStep,
  type DockerSurvey,
} from "@creel/shared/gen/cluster/v1/docker.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { isDown } from "../../../state/store/mod.ts";
import { runVolumeStep, type StepOptions } from "../../volume-inventory/steps.ts";

/** A detailed survey measures volume sizes, which is slow. */
const TIMEOUT_MS = { quick: 15_000, details: 15 * 60_000 };

export interface DockerSurveys {
  /** Results by node id. Nodes without Docker are omitted. */
  byNode: Map<string, DockerSurvey>;
  /** Error messages by node id. */
  errors: Map<string, string>;
}

/** Runs one Docker step on a node, without retries. */
export async function callDocker(
  peers: NodeConnector,
  node: Node,
  kind: DockerStep["kind"],
  options?: StepOptions,
): Promise<DockerResult> {
  const { docker } = await runVolumeStep(peers, node, { $case: "docker", value: { kind } }, options);
  return docker ?? DockerResult.fromPartial({});
}

export async function surveyNodes(
  peers: NodeConnector,
  nodes: Node[],
  query: Partial<DockerQuery>,
  signal: AbortSignal,
): Promise<DockerSurveys> {
  const errors = new Map<string, string>();
  const options = { signal, timeoutMs: query.details ? TIMEOUT_MS.details : TIMEOUT_MS.quick };
  const value = DockerQuery.fromPartial(query);
  const surveyNode = async (node: Node): Promise<[string, DockerSurvey][]> => {
    try {
      if (isDown(node)) throw invalid("it is down");
      const { survey } = await callDocker(peers, node, { $case: "survey", value }, options);
      return survey ? [[node.id, survey]] : [];
    } catch (error) {
      errors.set(node.id, messageOf(error));
      return [];
    }
  };
  const responses = await Promise.all(nodes.map(surveyNode));
  return { byNode: new Map(responses.flat()), errors };
}
