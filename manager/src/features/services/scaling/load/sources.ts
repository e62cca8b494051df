import type { Millis } from "@creel/shared";
import { type LoadValues, type NodeLoadServer, NodeLoadService } from "@creel/shared/gen/cluster/v1/load.ts";
import { ProxyActivity } from "../../../../diagnostics/proxies/activity.ts";
import { NodeCalls } from "../../../../diagnostics/usage/node-calls.ts";
import type { ManagerContext } from "../../../../feature.ts";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { type LoadSamples, type MeasuredService, measurementRequests } from "./readings.ts";

const TIMEOUT_MS = 2_500;

/** Samples the load of services, and records it for charts. */
export interface LoadSources {
  sample(context: ControllerContext, measured: MeasuredService[]): Promise<LoadSamples>;
  /** Records the values of the last `span` ms, by service id. */
  record(view: StoreView, span: Millis, services: Record<string, LoadValues>): void;
}

/** Samples the nodes over gRPC. Valid for one leadership term. */
export function nodeSources({ peers, clock, identity, stopped }: ManagerContext): LoadSources {
  const proxies = new ProxyActivity();
  const nodes = new NodeCalls((addr, nodeId) =>
    peers.open<NodeLoadServer>(NodeLoadService, addr, { nodeId }, TIMEOUT_MS),
  );
  return {
    async sample(context, measured) {
      const [view, at] = [context.view(), clock.now()];
      const routed = measured
        .filter(({ rule }) => rule.requests !== undefined)
        .map(({ service }) => service.id);
      const requests = Map.groupBy(measured.flatMap(measurementRequests), ({ nodeId }) => nodeId);
      const [activity, { responses }] = await Promise.all([
        routed.length > 0 ? proxies.read(context, routed) : undefined,
        nodes.callAll(
          view.nodes().filter(({ id }) => requests.has(id)),
          (calls, { id }) => calls.measure({ tasks: (requests.get(id) ?? []).map(({ request }) => request) }),
        ),
      ]);
      return {
        at,
        activity,
        tasks: new Map(responses.flatMap(({ answer }) => Object.entries(answer.tasks))),
      };
    },
    record(view, span, services) {
      const own = view.node(identity.current().nodeId);
      // Not awaited: a gap in a chart is better than a delayed reading.
      if (own && !stopped.aborted && span > 0)
        void nodes.call(own, (calls) => calls.record({ span: Math.round(span), services }));
    },
  };
}
