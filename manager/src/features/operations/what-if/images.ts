import {
  type FoundImage,
  type NodeImagesServer,
  NodeImagesService,
} from "@creel/shared/gen/cluster/v1/images.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { openNode } from "../../../cluster/grpc/addresses.ts";
import { acceptsTraffic, isReady, type StoreView } from "../../../state/store/mod.ts";

const CALL_TIMEOUT_MS = 5_000;

/** The images of the node's tasks that were built or loaded there, and that no other node has. */
export async function imagesOnlyOn(peers: NodeConnector, view: StoreView, node: Node): Promise<Set<string>> {
  const find = async (on: Node, ref: string): Promise<FoundImage | undefined> => {
    using peer = openNode<NodeImagesServer>(peers, NodeImagesService, on, CALL_TIMEOUT_MS);
    // An unresponsive node could not supply the image either.
    return await peer.calls.find({ ref }).then(
      ({ images }) => images[0],
      () => undefined,
    );
  };
  const imagesOf = ({ id }: Node): string[] =>
    view
      .recordsOnNode(id)
      .filter(acceptsTraffic)
      .map(({ spec }) => spec.container.image);
  const others = view.nodes().filter((each) => each.id !== node.id && isReady(each));
  const found = new Set<string>();
  await Promise.all(
    [...new Set(imagesOf(node)).difference(new Set(others.flatMap(imagesOf)))].map(async (ref) => {
      if ((await find(node, ref))?.pulled !== false) return;
      if (!(await Promise.all(others.map((other) => find(other, ref)))).some(Boolean)) found.add(ref);
    }),
  );
  return found;
}
