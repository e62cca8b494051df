import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { FEATURES } from "../../src/all-features.ts";
import type { Proposal, RequestContext } from "../../src/control/proposal.ts";
import { proposalFor as proposalWith } from "../../src/leader/requests.ts";

/** The proposal of a leader that has all features. */
export function proposalFor(request: ControlRequest, context: Omit<RequestContext, "checks">): Proposal {
  return proposalWith(request, context, FEATURES);
}
