import { isVersionTooOld, tooOldError } from "@creel/shared/version";
import type { Client } from "./client.ts";

/**
 * Throws if the daemon is too old for this client. A daemon ignores the fields that it does not know, so call this before a
 * request that would do harm without one of them.
 */
export async function requireSupportedRelease(client: Client): Promise<void> {
  const { Name, ServerVersion } = await client.call("GET /info");
  if (isVersionTooOld(ServerVersion)) throw tooOldError([Name]);
}
