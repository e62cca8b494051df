import type { IncomingHttpHeaders } from "node:http";
import { type Builder, createBuilder } from "@creel/builder";
import { CreelError } from "@creel/shared";
import { BUILD_NODE_HEADER } from "@creel/shared/api/system";
import { BUILD_NODE_LABEL, buildCandidates } from "@creel/shared/build-node";
import { hostnameOf } from "@creel/shared/node-name";
import type { BuildNode, EngineBackend } from "../backend/backend.ts";
import { override } from "../backend/override.ts";
import type { ApiContext } from "../context.ts";
import { Sessions } from "./sessions.ts";

/** Runs builds on one node. */
export interface BuildTarget {
  builder: Builder;
  sessions: Sessions;
}

/** Finds the node that a build or its session is for: this one, or the build node in the request's header. */
export class BuildTargets {
  readonly local: BuildTarget;
  readonly #context: ApiContext;
  readonly #remote = new WeakMap<BuildNode, BuildTarget>();

  constructor(context: ApiContext) {
    this.#context = context;
    this.local = { builder: context.builder, sessions: new Sessions(context.engine.builds, context.clock) };
  }

  async of(headers: IncomingHttpHeaders): Promise<BuildTarget> {
    const { cluster } = this.#context;
    const id = headers[BUILD_NODE_HEADER]?.toString();
    if (id === undefined || id === cluster.local().id) return this.local;
    const view = await cluster.view();
    const found = buildCandidates(view.nodes(), cluster.local().id).find(({ node }) => node.id === id);
    if (!found || found.problem) {
      const message = found?.problem ?? `it does not have the label ${BUILD_NODE_LABEL}=true`;
      throw new CreelError("build_node_unavailable", { node: hostnameOf(view.node(id) ?? { id }), message });
    }
    return this.#remote.getOrInsertComputed(cluster.buildNode(found.node), (node) => this.#targetOf(node));
  }

  #targetOf(node: BuildNode): BuildTarget {
    const { clock, logger, registry } = this.#context;
    const { builds, images } = node.engine;
    // `FROM` refers to this node's image, wherever the steps run. The image is sent only after the user's
    // role is checked.
    const inspect: EngineBackend["images"]["inspect"] = async (request, options) => {
      const image = await images.inspect(request, options);
      await node.sendImage(image, options);
      return image;
    };
    const engine = { builds, images: override(images, { inspect }) };
    return {
      builder: createBuilder({ engine, clock, logger, registry }),
      sessions: new Sessions(builds, clock),
    };
  }
}
