import { DNS_HOLD_DOWNS, PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import type { ManagerFeature } from "../../../feature.ts";
import { DnsController } from "./controller.ts";
import { dnsProblems, explainRecords } from "./describe.ts";
import { holdDowns } from "./health.ts";
import type { OpenDnsProvider } from "./providers/choice.ts";
import { dnsQueries } from "./queries.ts";
import { publishHost, unpublishHost } from "./requests.ts";
import { holdForDns } from "./withdrawal.ts";

/** A and AAAA records that follow the healthy nodes. */
export const dns = {
  requests: {
    publishHost: { propose: publishHost, retries: true },
    unpublishHost: { propose: unpublishHost },
  },
  holdStep: holdForDns,
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "DNS hold-downs", run: holdDowns }]),
  controllers: ({ openDnsProvider }) => ({ "DNS records": new DnsController(openDnsProvider) }),
  problems: dnsProblems,
  explainHost: explainRecords,
  serve: dnsQueries,
  storedTimes: [
    { kind: PUBLISHED_HOSTS, events: ["since"], deadlines: ["until"] },
    { kind: DNS_HOLD_DOWNS, events: ["healthySince"] },
  ],
} satisfies ManagerFeature<{ openDnsProvider: OpenDnsProvider }>;
