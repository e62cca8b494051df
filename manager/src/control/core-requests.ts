import { CreelError, invalid } from "@creel/shared";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { write } from "@creel/shared/kind";
import { CONFIGS, SECRETS } from "../state/secrets-and-configs.ts";
import { createNetwork, removeNetwork } from "./networks.ts";
import { removeNode, updateNode } from "./nodes.ts";
import type { Handlers, Proposal, RequestContext } from "./proposal.ts";
import { startRebalance } from "./rebalance.ts";
import { restartService } from "./restart.ts";
import {
  createSecretOrConfig,
  removeSecretOrConfig,
  rotateSecretOrConfig,
  updateSecretOrConfig,
} from "./secrets.ts";
import { createService, removeService, updateService } from "./services.ts";

type Proposers = { [K in keyof Handlers]?: NonNullable<Handlers[K]>["propose"] };

const REQUESTS: Proposers = {
  // Only plans get here: ../requests.ts handles real cluster updates itself, as they are asynchronous.
  updateCluster() {
    throw new CreelError("unsupported", {
      message: "a plan cannot show changes of the swarm's own settings",
    });
  },
  createService: ({ spec }, context) => createService(required(spec), context),
  updateService,
  restartService,
  removeService,
  updateNode,
  removeNode,
  createNetwork: ({ spec }, context) => createNetwork(required(spec), context),
  removeNetwork,
  createSecret: ({ spec, data }, context) => createSecretOrConfig(SECRETS, required(spec), data, context),
  updateSecret: (it, context) => updateSecretOrConfig(SECRETS, { ...it, spec: required(it.spec) }, context),
  removeSecret: (it, context) => removeSecretOrConfig(SECRETS, it, context),
  rotateSecret: (it, context) => rotateSecretOrConfig(SECRETS, it, context),
  createConfig: ({ spec, data }, context) => createSecretOrConfig(CONFIGS, required(spec), data, context),
  updateConfig: (it, context) => updateSecretOrConfig(CONFIGS, { ...it, spec: required(it.spec) }, context),
  removeConfig: (it, context) => removeSecretOrConfig(CONFIGS, it, context),
  rotateConfig: (it, context) => rotateSecretOrConfig(CONFIGS, it, context),
  writeObjects: ({ writes }) => ({ actions: [write(writes)], id: "", warnings: [] }),
  rebalance: startRebalance,
};

/** Checks a request about services, nodes, networks, secrets or configs, and returns the actions that carry it out. */
export function coreProposalFor({ kind }: ControlRequest, context: RequestContext): Proposal {
  const propose = kind && REQUESTS[kind.$case];
  if (!propose) throw new CreelError("unsupported", { message: "this request was added in a newer release" });
  return propose(kind.value as never, context);
}

function required<T>(spec: T | undefined): T {
  if (spec === undefined) throw invalid("spec is missing");
  return spec;
}
