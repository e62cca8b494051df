import type { AnonymousVolume } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnector } from "@creel/shared/tls";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";
import { storedAnonymous } from "./coverage.ts";

const TIMEOUT_MS = 15_000;

/** Queries the nodes for their tasks' anonymous volumes. For unresponsive (`silent`) nodes, the stored list is used. */
export async function surveyNodes(
  peers: NodeConnector,
  view: StoreView,
): Promise<{ anonymous: AnonymousVolume[]; silent: string[] }> {
  const silent: string[] = [];
  const step = { $case: "listAnonymous", value: {} } as const;
  const responses = await Promise.all(
    view.nodes().map(async (node) => {
      const stored = () => storedAnonymous(view).filter(({ nodeId }) => nodeId === node.id);
      if (!isReady(node)) return stored();
      return await runVolumeStep(peers, node, step, { timeoutMs: TIMEOUT_MS }).then(
        ({ anonymous }) => anonymous.map((each) => ({ ...each, nodeId: node.id })),
        () => {
          silent.push(hostnameOf(node));
          return stored();
        },
      );
    }),
  );
  const key = ({ serviceId, nodeId, target, hasContent }: AnonymousVolume) =>
    [serviceId, nodeId, target, hasContent].join();
  return { silent, anonymous: [...new Map(responses.flat().map((each) => [key(each), each])).values()] };
}
