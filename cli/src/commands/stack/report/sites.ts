import type { HttpRoute } from "@creel/shared/api/http-routes";
import type { Service } from "@creel/shared/api/services";
import { addressesOf } from "@creel/shared/policy";
import { type AddressFamily, familiesOf } from "../../../output/ports.ts";
import { policyOfSpec } from "../../../policy.ts";
import type { Client } from "../../../rest/client.ts";
import { stackFilter } from "../objects.ts";

/** A stack's deployed state, which may differ from its files. */
export interface StackState {
  services: Service[];
  routes: HttpRoute[];
}

/** A URL of a stack. */
export interface Site {
  url: string;
  /** Why the URL does not currently serve the service. */
  problem: string | undefined;
}

export interface PublishedPort {
  Service: string;
  Port: number;
  Protocol: string;
  /** The only address on which it is published. */
  HostIP?: string | undefined;
  Families?: AddressFamily[] | undefined;
}

/** Sends both requests in parallel, to take one round trip. */
export async function readStackState(client: Client, stack: string): Promise<StackState> {
  const [services, routes] = await Promise.all([
    client.call("GET /services", { query: { ...stackFilter(stack), status: true } }),
    client.call("GET /creel/routes"),
  ]);
  return { services, routes };
}

/** One URL for each host of these services, the shortest first. */
export function sitesOf({ services, routes }: StackState): Site[] {
  const own = routes.filter(({ ServiceID }) => services.some(({ ID }) => ID === ServiceID));
  return addressesOf(services.flatMap(({ Spec }) => policyOfSpec(Spec).routes)).flatMap((url) => {
    const route = own.find(({ Host, Path }) => url.endsWith(`://${Host}${Path === "/" ? "" : Path}`));
    return route ? { url, problem: problemOf(route) } : [];
  });
}

/** Ignores a route's error rate, which covers the last minute and so the version that was just replaced. */
function problemOf({ Error: error, Maintenance, Tasks, Asleep, Certificate }: HttpRoute): string | undefined {
  if (error) return error;
  if (Maintenance) return "maintenance mode is on";
  if (Tasks.Serving === 0 && !Asleep) return "no replica is serving it";
  return Certificate?.Failure && `the certificate request failed: ${Certificate.Failure.Message}`;
}

/** Includes dynamically assigned ports. */
export function portsOf({ services }: StackState): PublishedPort[] {
  return services.flatMap(({ Spec, Endpoint }) =>
    (Endpoint?.Ports ?? []).flatMap((port) => {
      const { PublishedPort: Port, Protocol, HostIP } = port;
      const where = { HostIP: HostIP || undefined, Families: familiesOf(port) };
      return Port ? { Service: Spec.Name, Port, Protocol: Protocol || "tcp", ...where } : [];
    }),
  );
}
