import { CreelError, invalid } from "@creel/shared";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { CONFIGS, SECRETS } from "../secrets-and-configs.ts";
import { createNetwork, removeNetwork } from "./networks.ts";
import { removeNode, updateNode } from "./nodes.ts";
import type { Proposal, RequestContext } from "./proposal.ts";
import { startRebalance } from "./rebalance.ts";
import { restartService } from "./restart.ts";
import {
  createSecretOrConfig,
  removeSecretOrConfig,
  rotateSecretOrConfig,
  updateSecretOrConfig,
} from "./secrets.ts";
import { createService, removeService, updateService } from "./services.ts";

/** Checks a request about services, nodes, networks, secrets or configs, and returns the actions that carry it out. */
export function coreProposalFor(request: ControlRequest, context: RequestContext): Proposal {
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
    case "restartService":
      return restartService(kind.value, context);
    case "removeService":
      return removeService(kind.value, context);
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
    case "writeObjects":
      return { actions: [{ kind }], id: "", warnings: [] };
    case "rebalance":
      return startRebalance(kind.value, context);
    default:
      throw new CreelError("unsupported", { message: "this request was added in a newer release" });
  }
}

function required<T>(spec: T | undefined): T {
  if (spec === undefined) throw invalid("spec is missing");
  return spec;
}
