// Takes a node out of the published DNS records before it stops serving.
import type { DnsWithdrawal } from "@creel/shared/api/dns";
import type { Command } from "commander";
import { polled, until } from "../live/follow.ts";
import { parseDuration } from "../options/values.ts";
import type { Client } from "../rest/client.ts";
import { pauseRenewer } from "./balancers.ts";
import type { Report } from "./progress.ts";

/** The value of {@link dnsWaitOption}. */
export interface DnsWaitOptions {
  /** In nanoseconds. */
  dnsWait?: number;
}

/** Adds `--dns-wait`. */
export function dnsWaitOption(command: Command): Command {
  return command.option(
    "--dns-wait <duration>",
    "maximum wait for a node's address to expire from DNS records and caches (default: the TTL plus 2m)",
    parseDuration,
  );
}

/**
 * Pauses the node and waits, up to a limit, for its address to expire from DNS. Does nothing and returns undefined if no record
 * points to it.
 */
export async function leaveDns(
  client: Client,
  id: string,
  { dnsWait }: DnsWaitOptions,
  report: Report,
): Promise<{ warning: string | undefined } | undefined> {
  const { clock } = client;
  const fetchState = (): Promise<DnsWithdrawal> =>
    client.call("GET /creel/nodes/:id/dns", { params: { id } });
  const first = await fetchState();
  if (!first.LimitSeconds) return undefined;
  const deadline = clock.now() + (dnsWait === undefined ? first.LimitSeconds * 1000 : dnsWait / 1e6);
  const renewPause = pauseRenewer(client, id);
  async function renewPauseAndPoll(): Promise<DnsWithdrawal> {
    await renewPause();
    const state = await fetchState();
    if (state.Waiting) report(`waiting because ${state.Waiting}`);
    return state;
  }
  const { Waiting, Warning } = await until(
    polled(renewPauseAndPoll, { everyMs: 1_000, outage: { warn: report }, clock }),
    (state) => !state.Waiting || clock.now() >= deadline,
  );
  return { warning: Waiting ? `continuing although ${Waiting}` : Warning };
}
