import { type DistributionProgress, invalid } from "@creel/shared";
import { type NodeProgress, PushToNodesSchema } from "@creel/shared/api/images";
import { architectureOf, canRun } from "@creel/shared/architecture";
import { withoutTag } from "@creel/shared/image-reference";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, errorMessageLine, openStream, writeLine } from "../http/stream.ts";
import { bodyOf } from "../schema/body.ts";

const readPush = bodyOf(PushToNodesSchema);

/**
 * `POST /creel/images/push` distributes an image of this node to other nodes, and reports progress as JSON
 * lines.
 */
export function clusterImageHandlers(rest: RestTable, { cluster, engine }: ApiContext): void {
  rest.add("POST /creel/images/push", "deploy:image", async (request, reply) => {
    const { Name, NodeLabels } = readPush(request.body);
    if (Name.includes("@")) {
      throw invalid(
        `${Name} has a digest: name the image by its tag, for example ${withoutTag(Name)}:latest`,
      );
    }
    const view = await cluster.view();
    const image = withoutTag(Name) === Name ? `${Name}:latest` : Name;
    const { digest } = await engine.images.getManifest({ ref: image });
    const { architecture, variant } = await engine.images.inspect({ ref: image });
    const warningFor = (nodeId: string): string | undefined => {
      const node = view.node(nodeId)?.description?.platform;
      if (!node?.architecture || architecture === "" || canRun(node, { architecture, variant }))
        return undefined;
      const own = architectureOf(node.architecture);
      return own === architectureOf(architecture)
        ? `${image} is for ${own}/${variant}, and this node is ${own}/${node.variant}`
        : `${image} is for ${architecture}, and this node is ${own}`;
    };
    const distribution = { image: `${image}@${digest}`, nodeLabels: NodeLabels ?? {} };
    try {
      for await (const progress of cluster.distributeImage(distribution, disconnectSignal(reply.raw))) {
        if (!reply.sent) openStream(reply, "application/json");
        if (!(await writeLine(reply.raw, { ...toLine(progress), Warning: warningFor(progress.nodeId) })))
          return;
      }
    } catch (error) {
      if (!reply.sent) throw error;
      await writeLine(reply.raw, errorMessageLine(error));
    }
    reply.raw.end();
  });
}

function toLine({ nodeId, hostname, state, current, total, error }: DistributionProgress): NodeProgress {
  return {
    Node: { ID: nodeId, Hostname: hostname },
    State: state,
    Current: current,
    Total: total,
    Error: error || undefined,
  };
}
