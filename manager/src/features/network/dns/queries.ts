import { compareIds, conflict, invalid } from "@creel/shared";
import type { DnsWithdrawal, PublishedHost } from "@creel/shared/api/dns";
import type { PublishHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import type { ManagerContext } from "../../../feature.ts";
import { addressSet, ownAddresses } from "./addresses.ts";
import { describeForeignRecords, hostStatus } from "./describe.ts";
import { nodeHealth } from "./health.ts";
import { failureText, type OpenDnsProvider } from "./providers/choice.ts";
import { requestedHost } from "./requests.ts";
import { withdrawalOf } from "./withdrawal.ts";

type Dependencies = ManagerContext & { openDnsProvider: OpenDnsProvider };

/** Serves the REST routes about DNS records. */
export const dnsQueries = ({ replica, clock, stopped, openDnsProvider }: Dependencies) => ({
  async list(): Promise<PublishedHost[]> {
    const view = await replica.linearizableView();
    const health = nodeHealth(view, clock.now());
    const hosts = view.list(PUBLISHED_HOSTS).map((host) => hostStatus(view, host, health));
    return hosts.sort((a, b) => compareIds(a.Name, b.Name));
  },

  async withdrawal(nodeId: string): Promise<DnsWithdrawal> {
    return withdrawalOf(await replica.linearizableView(), nodeId, clock.now());
  },

  /** Rejects a name whose existing records cannot be read, or point outside the cluster. */
  async checkExisting(request: PublishHost): Promise<void> {
    const view = await replica.linearizableView();
    const { host, domain } = requestedHost(request, view);
    const read = async () => await openDnsProvider(domain, { clock, signal: stopped }).read(host.id);
    const { records = [] } = await read().catch((error: unknown) => {
      throw invalid(`cannot publish ${host.id}: ${failureText(error, domain)}`);
    });
    const own = ownAddresses(view, host);
    const foreign = records.map(({ address }) => address).filter((address) => !own.has(address));
    if (foreign.length > 0) throw conflict(describeForeignRecords(host.id, addressSet(foreign)));
  },
});
