import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Answer,
  type Check,
  type NodeChecksServer,
  NodeChecksService,
  type Visits,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import { VISIT_COUNTER } from "../../../../diagnostics/proxies/counters.ts";
import { type SamplerDependencies, sampleProxies } from "../../../../diagnostics/proxies/sampler.ts";
import { canProbeTasks } from "../../../../state/store/mod.ts";
import { nodeCaller } from "../node-resources.ts";
import { type CanaryTraffic, readCanaryTraffic } from "./canary-counts.ts";

/** A probe's requests take a second in all, and the last may time out twice: once per protocol tried. */
const PROBE_TIMEOUT_MS = 15_000;

/** The node calls that probes use. An unresponsive node yields an empty or undefined result. */
export interface ProbeClient {
  probe(node: Node | undefined, taskId: string, check: Check, count: number): Promise<Answer[]>;
  countVisits(node: Node | undefined): Promise<Record<string, Visits> | undefined>;
  countCanary(nodes: Node[], canaryId: string): Promise<CanaryTraffic>;
  runningTasks(node: Node | undefined, taskIds: string[]): Promise<string[] | undefined>;
}

/** The gRPC implementation. */
export function grpcProbeClient(io: SamplerDependencies): ProbeClient {
  const call = nodeCaller<NodeChecksServer>(io, NodeChecksService, PROBE_TIMEOUT_MS);
  return {
    async probe(node, taskId, check, count) {
      if (!canProbeTasks(node)) return [];
      return (await call(node, (calls) => calls.ask({ taskId, check, count })))?.answers ?? [];
    },
    countVisits: async (node) => node && (await sampleProxies(io, VISIT_COUNTER, [node]))[0]?.value,
    countCanary: (nodes, canaryId) => readCanaryTraffic(io, nodes, canaryId),
    runningTasks: async (node, ids) => (await call(node, (calls) => calls.whichRun({ ids })))?.ids,
  };
}
