import { CLOSED_PORTS } from "@creel/shared/kinds/closed-ports";
import { ACME_CERTIFICATES, HTTP_SETTINGS } from "@creel/shared/kinds/routes";
import { EJECTED_TASKS, SITE_FAILURES } from "@creel/shared/kinds/site-failures";
import type { ManagerFeature } from "../../../feature.ts";
import { AcmeController } from "./acme/controller.ts";
import type { OrderByDns } from "./acme/lego.ts";
import type { FindDnsProviders } from "./acme/providers.ts";
import { checkRoutes, checkSecretRemoval, checkSecretValue } from "./checks.ts";
import { routeChanges } from "./claims.ts";
import { closedPortRisks, closedPortsWatch, firewallProblems } from "./closed-ports.ts";
import { clusterCertificates } from "./cluster-certificates.ts";
import { removeDnsDomain, setDnsDomain } from "./dns-domains.ts";
import { ejectionProblems } from "./ejections.ts";
import { siteProblems } from "./failing.ts";
import { FailureWatch } from "./failure-watch.ts";
import { setMaintenance } from "./maintenance.ts";
import { RouteQueries } from "./queries.ts";
import { renewCertificate } from "./renew.ts";
import { routeProblems } from "./status.ts";
import type { Web } from "./web.ts";
import { SITE_WRITES } from "./writes.ts";

/** HTTP routes and their certificates. */
export const sites = {
  writes: SITE_WRITES,
  requests: {
    setDnsDomain: { propose: setDnsDomain },
    removeDnsDomain: { propose: removeDnsDomain },
    renewCertificate: { propose: renewCertificate },
    setMaintenance: { propose: setMaintenance },
  },
  checkService: (spec, existing, { view }) => checkRoutes(existing?.id ?? "", spec, view),
  checkSecretValue,
  checkSecretRemoval,
  controllers: ({ peers, web, orderByDns }) => ({
    "cluster certificates": clusterCertificates(),
    "site failures": new FailureWatch(),
    "closed ports": closedPortsWatch(peers),
    acme: new AcmeController(web, orderByDns),
  }),
  problems: ({ view, now }, services) => [
    ...ejectionProblems(view, services),
    ...siteProblems(view, services, now),
    ...routeProblems(view, now),
    ...firewallProblems(view),
  ],
  risks: closedPortRisks,
  routeChanges,
  serve: (manager) => new RouteQueries(manager),
  storedTimes: [
    { kind: CLOSED_PORTS, events: ["since"] },
    { kind: SITE_FAILURES, events: ["since"] },
    { kind: EJECTED_TASKS, events: ["since"] },
    { kind: ACME_CERTIFICATES, events: ["since"], deadlines: ["retryAt", "askAt"] },
  ],
  // A rehearsal orders no certificate.
  restoreRecord(object, { rehearsal }) {
    if (!rehearsal || object.kind !== HTTP_SETTINGS.name) return object;
    const { value } = HTTP_SETTINGS.put({ ...HTTP_SETTINGS.decode(object.value), acmeEmail: "" });
    return { ...object, value };
  },
} satisfies ManagerFeature<{ web: Web; orderByDns: OrderByDns; findDnsProviders: FindDnsProviders }>;
