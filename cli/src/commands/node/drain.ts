// Starts a node drain on the leader and follows its progress.
import type { Node } from "@creel/shared/api/nodes";
import type { DrainBody, Procedure } from "@creel/shared/api/procedures";
import type { Context } from "../../context.ts";
import type { BalancerOptions } from "../../machines/balancers.ts";
import type { DnsWaitOptions } from "../../machines/dns.ts";
import { updateNode } from "../../machines/nodes.ts";
import type { Client } from "../../rest/client.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import { followProcedure, requireSuccess } from "../operation/procedures.ts";

/** The options of `creel node drain`. */
export interface DrainOptions extends BalancerOptions, DnsWaitOptions {
  moveVolumes?: boolean;
  wait?: boolean;
  /** In nanoseconds. */
  timeout?: number;
}

/** Starts a drain or a retirement. */
export async function startDrain(client: Client, id: string, body: DrainBody): Promise<Procedure> {
  await requireSupportedRelease(client);
  return await client.call("POST /creel/nodes/:id/drain", { params: { id }, body });
}

/** Drains a node. A dry run only records the change of availability. */
export async function drainNode(context: Context, node: Node, o: DrainOptions): Promise<void> {
  const { client } = context;
  if (context.isDryRun)
    return void (await updateNode(client, node, (spec) => ({ ...spec, Availability: "drain" })));
  const body = {
    MoveVolumes: o.moveVolumes,
    Wait: o.wait,
    BalancerWait: o.balancerWait,
    DnsWait: o.dnsWait,
    Timeout: o.timeout,
  };
  const started = await startDrain(client, node.ID, body);
  // As with Docker's client, a plain drain prints only the node's name to stdout.
  const print = o.moveVolumes ? context.print : context.warn;
  requireSuccess(await followProcedure({ ...context, print }, started, { timeout: o.timeout }));
}
