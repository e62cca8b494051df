// Wakes a sleeping service for a command, and keeps it awake until this process exits.

import type { Service } from "@creel/shared/api/services";
import { invalid } from "@creel/shared/errors";
import { debug } from "../debug.ts";
import { errorText } from "../error.ts";
import { polled } from "../live/follow.ts";
import { policyOfSpec } from "../policy.ts";
import type { Client } from "../rest/client.ts";

/** A quarter of the shortest lease. */
const RENEWAL_MS = 15_000;
const POLL_MS = 200;

/** The ids of the services whose leases this process renews. */
const leased = new Set<string>();

/**
 * Wakes the service, and waits as long as an HTTP request would. Failures are not reported: the command continues with any task
 * that has started, and {@link throwIfAsleep} explains a missing one.
 */
export async function keepAwake(client: Client, { ID: id, Spec }: Service): Promise<void> {
  const { sleep } = policyOfSpec(Spec);
  if (!sleep) return;
  const renew = () =>
    client.call("POST /creel/services/:id/wake", { params: { id }, signal: AbortSignal.timeout(RENEWAL_MS) });
  const log = (error: unknown): void => debug(`cannot keep ${Spec.Name} awake: ${errorText(error)}`);
  if (!leased.has(id)) setInterval(() => void renew().catch(log), RENEWAL_MS).unref();
  leased.add(id);
  try {
    const signal = AbortSignal.timeout(sleep.waitMs);
    for await (const { State } of polled(renew, { everyMs: POLL_MS, signal })) if (State !== "waking") return;
  } catch (error) {
    log(error);
  }
}

/** Like {@link keepAwake}, for a service name or id. Returns the service, if it exists. */
export async function keepAwakeByName(
  client: Client,
  id: string,
  signal?: AbortSignal,
): Promise<Service | undefined> {
  // Workers cannot look up services.
  const service = await client.call("GET /services/:id", { params: { id }, signal }).catch(() => undefined);
  if (!service || (service.ID !== id && service.Spec.Name !== id)) return undefined;
  await keepAwake(client, service);
  return service;
}

/** Throws an error with wake-up instructions if the service is scaled to zero. */
export async function throwIfAsleep(client: Client, name: string): Promise<void> {
  const query = { filters: JSON.stringify({ name: [name] }), status: true };
  // Workers cannot list services.
  const services = await client.call("GET /services", { query }).catch(() => []);
  if (services.some(({ Spec, ServiceStatus }) => Spec.Name === name && ServiceStatus?.Asleep))
    throw invalid(
      `service ${name} is scaled to zero: wake it with a request, or with creel service restart ${name}`,
    );
}
