import { isDeepStrictEqual } from "node:util";
import { CreelError, elapsed, isCreelError, retryOutOfSequence, Semaphore, sleep } from "@creel/shared";
import { requireFeatures } from "@creel/shared/features";
import {
  type ControlReply,
  type ControlRequest,
  type ControlServer,
  ControlService,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { type Node, NodeRole, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { leaderOf } from "@creel/shared/tls";
import type { CoreContext } from "../cluster/context.ts";
import { unaryMethod } from "../cluster/grpc/unary-method.ts";
import { updateCluster } from "../control/cluster.ts";
import { coreProposalFor } from "../control/core-requests.ts";
import { checkFeatures, checkOldNodes } from "../control/features.ts";
import type { Handler, Proposal, RequestContext } from "../control/proposal.ts";
import { SpecVersions } from "../control/spec-versions.ts";
import { checkWrites } from "../control/writes.ts";
import type { Features } from "../feature.ts";
import { isSameServiceSpec } from "../state/secrets-and-configs.ts";

const FORWARD_TIMEOUT_MS = 25_000;
const LEADER_RETRY_MS = 200;
const MAX_QUEUED = 1_000;

/** How often an update of a node or service is tried. */
const UPDATE_ATTEMPTS = 3;

type ControlOptions = Pick<CoreContext, "replica" | "peers" | "clock" | "random"> & { features: Features };

/** Executes users' requests on the leader. Other managers forward them to the leader. */
export class Control {
  readonly #options: ControlOptions;
  /**
   * Held from the check of a request that publishes ports until its change is applied, so that no two requests get the
   * same port.
   */
  readonly #publishing = new Semaphore(1, MAX_QUEUED);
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

  /** Carries out a request of this manager's user. When it resolves, this manager's own view contains the change. */
  async do(request: ControlRequest): Promise<ControlReply> {
    const { replica, clock } = this.#options;
    const startedAt = elapsed(clock);
    for (;;) {
      try {
        if (replica.leading) return await this.#execute(request);
        const reply = await this.#forward(request);
        await replica.waitApplied(reply.index);
        return reply;
      } catch (error) {
        // Neither error leaves a change behind, so the request can be repeated.
        const noLeader = isCreelError(error, "no_leader") || leaderOf(error) !== undefined;
        if (!noLeader || replica.waitLeft(startedAt) <= 0)
          throw noLeader ? new CreelError("no_leader", {}, { cause: error }) : error;
        await sleep(clock, LEADER_RETRY_MS);
      }
    }
  }

  async #forward(request: ControlRequest): Promise<ControlReply> {
    const { replica, peers, clock, features } = this.#options;
    const leader = replica.leaderAddr();
    if (leader === "" || replica.status().role === "leader") throw new CreelError("no_leader");
    // check here too: an older leader would drop unknown fields, and store objects without validating them
    checkSupported(request, { view: replica.view(), clock }, features);
    const role = NodeRole.NODE_ROLE_MANAGER;
    using peer = peers.open<ControlServer>(ControlService, leader, { role }, FORWARD_TIMEOUT_MS);
    return await peer.calls.do(request);
  }

  #execute(request: ControlRequest): Promise<ControlReply> {
    const retries =
      handlerOf(request, this.#options.features)?.retries ??
      ["updateNode", "updateService", "restartService"].includes(request.kind?.$case ?? "");
    const propose = () =>
      retryOutOfSequence(
        () => this.#propose(this.#withCurrentVersion(request)),
        retries ? UPDATE_ATTEMPTS : 1,
      );
    return publishesPorts(request) ? this.#publishing.run(propose) : propose();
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
    const { replica, clock, random, features } = this.#options;
    replica.requireLeader();
    const context = { view: replica.view(), raft: replica.status(), clock, random, checks: features };
    const { kind } = request;
    if (kind?.$case === "updateCluster") checkFeatures(request, context.view);
    const proposal =
      kind?.$case === "updateCluster"
        ? await updateCluster(kind.value, context)
        : proposalFor(request, context, features);
    const { actions, id, warnings, moves = [] } = proposal;
    const index = actions.length > 0 ? await replica.commit(actions) : context.view.index;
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
  checkOldNodes(request, view);
  const needs = handlerOf(request, features)?.needs;
  if (needs) requireFeatures([needs], view.nodes());
  else checkFeatures(request, view);
  if (request.kind?.$case !== "writeObjects") return;
  const checks = features.flatMap(({ writes }) => writes ?? []);
  checkWrites(request.kind.value.writes, checks, { view, clock });
}

/** Whether the request may publish ports or claim routes; a rollback may restore those of the previous spec. */
function publishesPorts({ kind }: ControlRequest): boolean {
  if (kind?.$case !== "createService" && kind?.$case !== "updateService") return false;
  const rollback = kind.$case === "updateService" && kind.value.rollback;
  const { spec } = kind.value;
  return rollback || (spec?.endpoint?.ports.length ?? 0) > 0 || policyOf(spec).wantsRoutes;
}
