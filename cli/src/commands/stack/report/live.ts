// Tells when and where a deployment's new version is live, which is long before the deployment completes.

import type { Deployment, DeploymentStep } from "@creel/shared/api/stacks";
import { isOpen } from "@creel/shared/canary-texts";
import type { Client } from "../../../rest/client.ts";
import { portsOf, readStackState, type StackState, sitesOf } from "./sites.ts";

/**
 * Whether the new version serves all visitors, no service has failed, and the deployment goes on. Visitors do not wait for
 * `workers`, whose old tasks may take long to finish their jobs.
 */
export function isLive(
  { State, ProbationUntil, Steps, Cancelled, Canary }: Deployment,
  workers: string[] = [],
): boolean {
  if (isOpen(Canary)) return false;
  const hasFailure = Steps.some((step) => step.Error || ["failed", "skipped", "undone"].includes(step.State));
  if (State !== "running" || Cancelled || hasFailure || Steps.some(({ Unchecked }) => Unchecked))
    return false;
  const others = Steps.filter(({ Changes, Service }) => Changes && !workers.includes(Service));
  const serves = others.some(({ Ready }) => Ready) && !others.some(isPending);
  return serves || ProbationUntil !== undefined;
}

/** Whether the service has yet to run its new version. */
export const isPending = ({ Changes, Ready, State }: DeploymentStep): boolean =>
  Changes && !Ready && State !== "done";

/** Finds the addresses of the services that have gone live. Each service's are returned once. */
export class LiveAddresses {
  readonly #client: Client;
  readonly #untold: Set<string>;
  #hasTold = false;

  /** `exposed`: the services that have a route or a published port. */
  constructor(client: Client, exposed: string[] = []) {
    this.#client = client;
    this.#untold = new Set(exposed);
  }

  /**
   * Such as "at https://shop.example" or "on port 8080". Empty if they have no working address, or it is unknown. Without
   * `services`, those of the unchanged services, unless a changed one has an address itself.
   */
  async of(stack: string, services = this.#hasTold ? [] : [...this.#untold]): Promise<string> {
    const names = services.filter((name) => this.#untold.delete(name));
    if (names.length === 0) return "";
    this.#hasTold = true;
    // the final report asks again, and warns of an error
    const state = await readStackState(this.#client, stack).catch(() => undefined);
    return state
      ? addressText({ ...state, services: state.services.filter(({ Spec }) => names.includes(Spec.Name)) })
      : "";
  }
}

function addressText(state: StackState): string {
  const sites = sitesOf(state);
  const urls = sites.filter(({ problem }) => !problem).map(({ url }) => url);
  if (sites.length > 0) return urls.length > 0 ? `at ${urls.join(", ")}` : "";
  const [first, ...others] = new Set(portsOf(state).map(({ Port }) => Port));
  return first ? `on port ${first}${others.length > 0 ? ` and ${others.length} more` : ""}` : "";
}
