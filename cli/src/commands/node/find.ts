import type { Node } from "@creel/shared/api/nodes";
import type { Context } from "../../context.ts";

/** Finds a node by name or ID. `self` is the node that the client is connected to. */
export async function findNode(context: Context, name: string): Promise<Node> {
  return await context.client.call("GET /nodes/:id", {
    params: { id: name === "self" ? await selfId(context) : name },
  });
}

async function selfId({ client }: Context): Promise<string> {
  return (await client.call("GET /info")).Swarm.NodeID;
}
