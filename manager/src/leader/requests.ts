import { isDeepStrictEqual } from "node:util";
import { CreelError, type ErrorCode, elapsed, isCreelError, retryOutOfSequence, sleep } from "@creel/shared";
import {
  type ControlReply,
  type ControlRequest,
  type ControlServer,
  ControlService,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { type Node, NodeRole, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CoreContext } from "../cluster/context.ts";
import { unaryMethod } from "../cluster/grpc/unary-method.ts";
import { updateCluster } from "../control/cluster.ts";
import { coreProposalFor } from "../control/core-requests.ts";
import { checkFeatures } from "../control/features.ts";
import type { Handler, Proposal, RequestContext } from "../control/proposal.ts";
import { SpecVersions } from "../control/spec-versions.ts";
import { checkWrites } from "../control/writes.ts";
import type { Features } from "../feature.ts";
import { isSameServiceSpec } from "../state/secrets-and-configs.ts";
import type { StoreView } from "../state/store/mod.ts";
import { type Serializer, unknownOutcome } from "./serializer.ts";

const FORWARD_TIMEOUT_MS = 25_000;
const LEADER_RETRY_MS = 200;

/** The request has reached no leader, so it can be repeated. A manager that has stopped is `peer_outdated`. */
const AWAITS_LEADER: readonly ErrorCode[] = [
  "no_leader",
  "not_leader",
  "remote_unreachable",
  "peer_outdated",
];
/** The leader's decision is missing. A broken stream is `internal`. */
const UNANSWERED: readonly ErrorCode[] = ["remote_unreachable", "timeout", "stopped", "internal"];

/** How often an update of a node or service is tried. */
const UPDATE_ATTEMPTS = 3;

type ControlOptions = Pick<CoreContext, "replica" | "peers" | "clock" | "random"> & {
  serializer: Serializer;
  features: Features;
};

/** Executes users' requests on the leader. Other managers forward them to the leader. */
export class Control {
  readonly #options: ControlOptions;
  readonly #nodeVersions = new SpecVersions<Node>(isDeepStrictEqual);
  readonly #serviceVersions = new SpecVersions<Service>(isSameServiceSpec);

  constructor(options: ControlOptions) {
    this.#options = options;
    options.replica.onChange(({ full, nodes, services }) => {
      this.#nodeVersions.changed(full, nodes);
      this.#serviceVersions.changed(full, services);
    });
  }

  /** The gRPC service for other managers. */
  service(): ControlServer {
    const { replica } = this.#options;
    return {
      do: unaryMethod(replica, (request) => this.#execute(request)),
    };
  }

  /**
   * Carries out a request of this manager's user. When it resolves, this manager's own view contains the change. After the
   * error `proposal_dropped` the outcome is unknown; after any other, the request was not applied.
   */
  async do(request: ControlRequest): Promise<ControlReply> {
    const { replica, clock } = this.#options;
    const startedAt = elapsed(clock);
    for (;;) {
      try {
        return await (replica.leading ? this.#execute(request) : this.#forward(request));
      } catch (error) {
        if (!AWAITS_LEADER.some((code) => isCreelError(error, code))) throw error;
        if (replica.waitLeft(startedAt) <= 0) {
          const hasLeader = replica.leaderAddr() !== "" && !isCreelError(error, "not_leader");
          throw hasLeader ? error : new CreelError("no_leader", {}, { cause: error });
        }
        await sleep(clock, LEADER_RETRY_MS);
      }
    }
  }

  async #forward(request: ControlRequest): Promise<ControlReply> {
    const { replica, peers, clock, features } = this.#options;
    const leader = replica.leaderAddr();
    if (leader === "" || replica.status().role === "leader") throw new CreelError("no_leader");
    // check here too: a leader of the previous release would drop unknown fields
    checkSupported(request, { view: replica.view(), clock }, features);
    const role = NodeRole.NODE_ROLE_MANAGER;
    using peer = peers.open<ControlServer>(ControlService, leader, { role }, FORWARD_TIMEOUT_MS);
    // connecting to a machine that has lost power takes longer than the election
    const superseded = new AbortController();
    const unsubscribe = replica.onChange(() => {
      if (!peer.hasConnected() && replica.leaderAddr() !== leader) superseded.abort();
    });
    try {
      const reply = await peer.calls.do(request, { signal: superseded.signal });
      await replica.waitApplied(reply.index);
      return reply;
    } catch (error) {
      if (superseded.signal.aborted) throw new CreelError("no_leader");
      const isUnanswered = UNANSWERED.some((code) => isCreelError(error, code));
      throw isUnanswered && peer.hasConnected() ? unknownOutcome(error) : error;
    } finally {
      unsubscribe();
    }
  }

  #execute(request: ControlRequest): Promise<ControlReply> {
    const retries =
      handlerOf(request, this.#options.features)?.retries ??
      ["updateNode", "updateService", "restartService"].includes(request.kind?.$case ?? "");
    return retryOutOfSequence(() => this.#propose(request), retries ? UPDATE_ATTEMPTS : 1);
  }

  #withCurrentVersion(request: ControlRequest): ControlRequest {
    const view = this.#options.replica.view();
    const { kind } = request;
    if (kind?.$case !== "updateNode" && kind?.$case !== "updateService") return request;
    const { id, version } = kind.value;
    const current =
      kind.$case === "updateNode"
        ? this.#nodeVersions.toCurrent(id, version, view.node(id))
        : this.#serviceVersions.toCurrent(id, version, view.service(id));
    return { kind: { ...kind, value: { ...kind.value, version: current } } } as ControlRequest;
  }

  async #propose(request: ControlRequest): Promise<ControlReply> {
    const { replica, serializer, clock, random, features } = this.#options;
    const contextOf = (view: StoreView) => ({
      view,
      raft: replica.status(),
      clock,
      random,
      checks: features,
    });
    let check = (view: StoreView) =>
      proposalFor(this.#withCurrentVersion(request), contextOf(view), features);
    if (request.kind?.$case === "updateCluster") {
      // creating keys takes time, so this is checked once; the cluster's version guards it
      replica.requireLeader();
      checkFeatures(request, replica.view());
      const proposal = await updateCluster(request.kind.value, contextOf(replica.view()));
      check = () => proposal;
    }
    const [{ id, warnings, moves = [] }, index] = await serializer.request(check);
    return { id, index, warnings, moves };
  }
}

/** Checks a request against the current state and returns the actions that carry it out. */
export function proposalFor(
  request: ControlRequest,
  given: Omit<RequestContext, "checks">,
  features: Features,
): Proposal {
  const context = { ...given, checks: features };
  checkSupported(request, context, features);
  const handler = handlerOf(request, features);
  if (handler) return handler.propose(request.kind?.value, context);
  const proposal = coreProposalFor(request, context);
  const added = features.flatMap(
    ({ afterRequest }) => afterRequest?.(request, proposal.actions, context.view) ?? [],
  );
  return { ...proposal, actions: [...proposal.actions, ...added] };
}

function handlerOf({ kind }: ControlRequest, features: Features): Handler<unknown> | undefined {
  return kind && features.find(({ requests }) => requests?.[kind.$case])?.requests?.[kind.$case];
}

/** Rejects a request that some nodes do not support, and object writes that fail their feature's validation. */
function checkSupported(
  request: ControlRequest,
  { view, clock }: Pick<RequestContext, "view" | "clock">,
  features: Features,
): void {
  checkFeatures(request, view, handlerOf(request, features)?.needs);
  if (request.kind?.$case !== "writeObjects") return;
  const checks = features.flatMap(({ writes }) => writes ?? []);
  checkWrites(request.kind.value.writes, checks, { view, clock });
}
