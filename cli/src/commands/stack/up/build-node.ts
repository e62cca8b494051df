import type { StackPaths } from "@creel/shared/api/stacks";
import { BUILD_NODE_HEADER } from "@creel/shared/api/system";
import { messageOf } from "@creel/shared/errors";
import type { Context } from "../../../context.ts";

/** Matches `build_node_unavailable` by its message, because errors in build output have no code. */
const UNAVAILABLE = /build node \S+ is unavailable: .*/;

/**
 * Sends the builds of one command to the first build node that works, or else to the connected manager. The manager lists the nodes
 * with `buildCandidates`.
 */
export class BuildNodes {
  readonly #context: Context;
  readonly #remaining: NonNullable<StackPaths["BuildNodes"]>;

  constructor(context: Context, nodes: StackPaths["BuildNodes"] = []) {
    this.#context = context;
    this.#remaining = [...nodes];
  }

  /** Runs `build`, retrying on the next node if one is unavailable. `node` is the build node's hostname. */
  async run<T>(build: (context: Context, node?: string) => Promise<T>): Promise<T> {
    const context = this.#context;
    for (const { ID, Hostname, Problem } of [...this.#remaining]) {
      if (Problem) {
        this.#skip(`build node ${Hostname} is unavailable: ${Problem}`);
        continue;
      }
      try {
        return await build(
          { ...context, client: context.client.with({ [BUILD_NODE_HEADER]: ID }) },
          Hostname,
        );
      } catch (error) {
        const reason = UNAVAILABLE.exec(messageOf(error))?.[0];
        if (!reason) throw error;
        this.#skip(reason);
      }
    }
    return await build(context);
  }

  #skip(reason: string): void {
    this.#remaining.shift();
    const next = this.#remaining.find(({ Problem }) => !Problem)?.Hostname ?? "the manager";
    this.#context.warn(`WARNING: building on ${next}, because ${reason}`);
  }
}
