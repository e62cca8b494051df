// What a machine does that has turned out to be a clone of a node. The rules are in worker/src/clones.ts.
import { CreelError, messageOf } from "@creel/shared";
import { LiveIdentity, tlsNodeConnector } from "@creel/shared/tls";
import { CloneGuard } from "@creel/worker";
import { lacksStoredAddress } from "./address-changes.ts";
import { hostOf, uplinkAddress } from "./addresses.ts";
import { stopTaskContainers } from "./cleanup.ts";
import type { NodeDependencies } from "./dependencies.ts";
import type { OpenMembership } from "./membership-files.ts";

export function cloneGuard(
  { processId, clock, random }: NodeDependencies,
  { identity, state }: OpenMembership,
): CloneGuard {
  const peers = tlsNodeConnector(new LiveIdentity(identity));
  const { addresses, managers } = state;
  return new CloneGuard(
    { nodeId: identity.nodeId, processId, addr: addresses.advertise, managers, peers, clock, random },
    state,
  );
}

/** A clone's membership. It runs no worker, manager or tasks, and only reports itself to the managers. */
export class IdleClone {
  readonly stored: OpenMembership;
  readonly #dependencies: NodeDependencies;
  readonly #stopping = new AbortController();

  constructor(dependencies: NodeDependencies, stored: OpenMembership) {
    this.#dependencies = dependencies;
    this.stored = stored;
  }

  /** Names the operator's choices. */
  get error(): CreelError {
    const { identity, state } = this.stored;
    const seen = state.clone?.beside
      ? `was seen running at ${hostOf(state.clone.beside)}`
      : "has moved to another machine";
    return new CreelError("node_cloned", { id: identity.nodeId, seen });
  }

  /** Stops what still runs for the node here. Containers and volumes remain, since the operator may choose this machine. */
  async start(): Promise<void> {
    const { engine, proxy, logger } = this.#dependencies;
    logger.error({ error: this.error.message }, "this machine stays out of its cluster");
    const uplink = () => (lacksStoredAddress(this.stored.state.addresses) && uplinkAddress()?.name) || "";
    void cloneGuard(this.#dependencies, this.stored).report(uplink, this.#stopping.signal);
    await Promise.all([proxy.leave(), stopTaskContainers(engine)]).catch((error: unknown) =>
      logger.warn({ error: messageOf(error) }, "could not stop the tasks of this clone"),
    );
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** The machine leaves the cluster, or becomes the node. */
  async end(): Promise<void> {
    this.stop();
    await cloneGuard(this.#dependencies, this.stored).reportEnd();
  }
}
