import { isDeepStrictEqual } from "node:util";
import {
  type Clock,
  CreelError,
  isCreelError,
  type Logger,
  type Random,
  Semaphore,
  sleep,
} from "@creel/shared";
import { requireFeatures } from "@creel/shared/features";
import {
  type ControlReply,
  type ControlRequest,
  type ControlServer,
  ControlService,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { type Node, NodeRole, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { routeLabels } from "@creel/shared/route-labels";
import { leaderOf, type NodeConnector } from "@creel/shared/tls";
import { unaryMethod } from "../grpc/unary-method.ts";
import type { Replica } from "../replica/replica.ts";
import { CONFIGS, isSameServiceSpec, SECRETS } from "../secrets-and-configs.ts";
import type { StoreView } from "../store/mod.ts";
import { updateCluster } from "./cluster.ts";
import { deploy, forgetStack, storeStackValue } from "./deployments/requests.ts";
import { featuresOfRequest } from "./features.ts";
import { runJob } from "./jobs.ts";
import { createNetwork, removeNetwork } from "./networks.ts";
import { removeNode, updateNode } from "./nodes.ts";
import type { Proposal, RequestContext } from "./proposal.ts";
import { startRebalance } from "./rebalance.ts";
import {
  createSecretOrConfig,
  removeSecretOrConfig,
  rotateSecretOrConfig,
  updateSecretOrConfig,
} from "./secrets.ts";
import { createService, removeService, updateService } from "./services.ts";
import { SpecVersions } from "./spec-versions.ts";
import { invalid } from "./validation.ts";
import { adoptVolume } from "./volumes.ts";

const FORWARD_TIMEOUT_MS = 25_000;
/** How long a request waits for a leader before it fails. */
const LEADER_WAIT_MS = 10_000;
const LEADER_RETRY_MS = 200;
const MAX_QUEUED = 1_000;

/** How often an update of a node or service is tried. */
const UPDATE_ATTEMPTS = 3;

export interface ControlOptions {
  replica: Replica;
  peers: NodeConnector;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** Carries out users' requests: on the leader itself, on other managers by forwarding them to the leader. */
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
      do: unaryMethod(
        () => replica.leaderAddr(),
        (request) => this.#carryOut(request),
      ),
    };
  }

  /** Carries out a request of this manager's user. When it resolves, this manager's own view contains the change. */
  async do(request: ControlRequest): Promise<ControlReply> {
    const { replica, clock } = this.#options;
    const end = clock.now() + LEADER_WAIT_MS;
    for (;;) {
      try {
        if (replica.leading) return await this.#carryOut(request);
        const reply = await this.#forward(request);
        await replica.waitApplied(reply.index);
        return reply;
      } catch (error) {
        // Neither error leaves a change behind, so the request can be repeated.
        const noLeader = isCreelError(error, "no_leader") || leaderOf(error) !== undefined;
        if (!noLeader || clock.now() >= end)
          throw noLeader ? new CreelError("no_leader", {}, { cause: error }) : error;
        await sleep(clock, LEADER_RETRY_MS);
      }
    }
  }

  async #forward(request: ControlRequest): Promise<ControlReply> {
    const { replica, peers } = this.#options;
    const leader = replica.leaderAddr();
    if (leader === "" || replica.status().role === "leader") throw new CreelError("no_leader");
    // an older leader would drop what it does not know
    checkFeatures(request, replica.view());
    const role = NodeRole.NODE_ROLE_MANAGER;
    const peer = peers.open<ControlServer>(ControlService, leader, { role }, FORWARD_TIMEOUT_MS);
    try {
      return await peer.calls.do(request);
    } finally {
      peer.close();
    }
  }

  #carryOut(request: ControlRequest): Promise<ControlReply> {
    const propose = () =>
      ["updateNode", "updateService", "deploy"].includes(request.kind?.$case ?? "")
        ? this.#proposeUpdate(request)
        : this.#propose(request);
    return publishesPorts(request) ? this.#publishing.run(propose) : propose();
  }

  async #proposeUpdate(request: ControlRequest): Promise<ControlReply> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#propose(this.#withCurrentVersion(request));
      } catch (error) {
        // the cluster changed the object between the check and the update
        if (attempt === UPDATE_ATTEMPTS || !isCreelError(error, "out_of_sequence")) throw error;
      }
    }
  }

  #withCurrentVersion(request: ControlRequest): ControlRequest {
    const view = this.#options.replica.view();
    const { kind } = request;
    if (kind?.$case === "updateNode") {
      const { id, version } = kind.value;
      const current = this.#nodeVersions.toCurrent(id, version, view.node(id));
      return { kind: { ...kind, value: { ...kind.value, version: current } } };
    }
    if (kind?.$case === "updateService") {
      const { id, version } = kind.value;
      const current = this.#serviceVersions.toCurrent(id, version, view.service(id));
      return { kind: { ...kind, value: { ...kind.value, version: current } } };
    }
    return request;
  }

  async #propose(request: ControlRequest): Promise<ControlReply> {
    const { replica, clock, random } = this.#options;
    replica.requireLeader();
    const context: RequestContext = { view: replica.view(), raft: replica.status(), clock, random };
    const { kind } = request;
    if (kind?.$case === "updateCluster") checkFeatures(request, context.view);
    const {
      actions,
      id,
      warnings,
      moves = [],
    } = kind?.$case === "updateCluster"
      ? await updateCluster(kind.value, context)
      : proposalFor(request, context);
    if (actions.length === 0) return { id, index: context.view.index, warnings, moves };
    const { index, refusals } = await replica.propose(actions);
    if (refusals[0]) throw new CreelError(refusals[0].code, refusals[0].params);
    return { id, index, warnings, moves };
  }
}

/** Checks a request against the current state and returns the actions that carry it out. */
export function proposalFor(request: ControlRequest, context: RequestContext): Proposal {
  checkFeatures(request, context.view);
  const { kind } = request;
  switch (kind?.$case) {
    case "updateCluster":
      throw new CreelError("unsupported", {
        message: "a plan cannot show changes of the swarm's own settings",
      });
    case "createService":
      return createService(required(kind.value.spec), context);
    case "updateService":
      return updateService(kind.value, context);
    case "removeService":
      return removeService(kind.value, context);
    case "deploy":
      return deploy(kind.value, context);
    case "storeStackValue":
      return storeStackValue(kind.value);
    case "forgetStack":
      return forgetStack(kind.value, context);
    case "runJob":
      return runJob(kind.value, context);
    case "updateNode":
      return updateNode(kind.value, context);
    case "removeNode":
      return removeNode(kind.value, context);
    case "createNetwork":
      return createNetwork(required(kind.value.spec), context);
    case "removeNetwork":
      return removeNetwork(kind.value, context);
    case "createSecret":
      return createSecretOrConfig(SECRETS, required(kind.value.spec), kind.value.data, context);
    case "updateSecret":
      return updateSecretOrConfig(SECRETS, { ...kind.value, spec: required(kind.value.spec) }, context);
    case "removeSecret":
      return removeSecretOrConfig(SECRETS, kind.value, context);
    case "rotateSecret":
      return rotateSecretOrConfig(SECRETS, kind.value, context);
    case "createConfig":
      return createSecretOrConfig(CONFIGS, required(kind.value.spec), kind.value.data, context);
    case "updateConfig":
      return updateSecretOrConfig(CONFIGS, { ...kind.value, spec: required(kind.value.spec) }, context);
    case "removeConfig":
      return removeSecretOrConfig(CONFIGS, kind.value, context);
    case "rotateConfig":
      return rotateSecretOrConfig(CONFIGS, kind.value, context);
    case "adoptVolume":
      return adoptVolume(kind.value, context);
    case "writeObjects":
      return { actions: [{ kind }], id: "", warnings: [] };
    case "rebalance":
      return startRebalance(kind.value, context);
    case undefined:
      throw new CreelError("unsupported", { message: "this request was added in a newer release" });
  }
}

function checkFeatures(request: ControlRequest, view: StoreView): void {
  const features = featuresOfRequest(request, view);
  if (features.length > 0) requireFeatures(features, view.nodes());
}

/** Whether the request may publish ports or claim routes; a rollback may restore those of the previous spec. */
function publishesPorts({ kind }: ControlRequest): boolean {
  if (kind?.$case !== "createService" && kind?.$case !== "updateService") return false;
  const rollback = kind.$case === "updateService" && kind.value.rollback;
  const { spec } = kind.value;
  return rollback || (spec?.endpoint?.ports.length ?? 0) + Object.keys(routeLabels(spec)).length > 0;
}

function required<T>(spec: T | undefined): T {
  if (spec === undefined) throw invalid("spec is missing");
  return spec;
}
