import { X509Certificate } from "node:crypto";
import { CreelError, invalid } from "@creel/shared";
import {
  DnsDomainSchema,
  type HttpSettings,
  HttpSettingsSchema,
  MaintenanceSchema,
  PauseSchema,
  RenewalSchema,
} from "@creel/shared/api/http-routes";
import type { HttpSettings as StoredSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import {
  HTTP_SETTINGS,
  httpSettings,
  NODE_PAUSES,
  SINGLETON_ID,
  SITE_AUTHORITY,
} from "@creel/shared/kinds/routes";
import { hostName, routeHost, subnet } from "@creel/shared/policy";
import type { ApiContext } from "../context.ts";
import { flag, integer, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findNode } from "../map/find.ts";
import { routesServing } from "../map/host-routes.ts";
import { bodyOf } from "../schema/body.ts";

const MAX_TAIL = 1_000;
const readDnsDomain = bodyOf(DnsDomainSchema);
const readRenewal = bodyOf(RenewalSchema);
const readMaintenance = bodyOf(MaintenanceSchema);
const readPause = bodyOf(PauseSchema);
const readSettings = bodyOf(HttpSettingsSchema);

/** The cluster's HTTP routes, their proxies, and their settings. */
export function httpRouteHandlers(rest: RestTable, { cluster, clock }: ApiContext): void {
  const view = () => cluster.view({ linearizable: true });

  rest.add("GET /creel/routes", "read:route", async ({ query }) =>
    (await cluster.requireManager()).features.sites.list(flag(query, "check")),
  );

  rest.add("GET /creel/routes/proxies", "read:route", async () =>
    (await cluster.requireManager()).features.sites.proxies(),
  );

  rest.add("GET /creel/routes/exposure", "read:route", async () =>
    (await cluster.requireManager()).features.sites.exposure(),
  );

  rest.add("GET /creel/routes/log", "read:route", async ({ query }) => {
    const [asked, tail] = [text(query, "host"), integer(query, "tail", 100)];
    const host = asked === "" ? "" : (hostName(asked) ?? refuse(asked, "a host name"));
    if (tail < 1 || tail > MAX_TAIL) refuse(String(tail), `a number of requests from 1 to ${MAX_TAIL}`);
    return (await cluster.requireManager()).features.sites.log(host, tail);
  });

  rest.add("GET /creel/routes/ca", "read:route", async () => {
    const authority = (await view()).of(SITE_AUTHORITY).get(SINGLETON_ID);
    if (authority) return { Certificate: authority.certificate };
    throw new CreelError("conflict", {
      message: "the cluster has no CA for sites yet: it is created with the first HTTPS route",
    });
  });

  rest.add("POST /creel/routes/renew", "admin:route", async ({ body }, reply) => {
    const { Host, Revoke } = readRenewal(body);
    const value = { host: hostName(Host) ?? refuse(Host, "a host name"), revoke: Revoke ?? false };
    await cluster.control({ kind: { $case: "renewCertificate", value } });
    return reply.code(204).send();
  });

  rest.add("POST /creel/routes/maintenance", "deploy:route", async ({ body }) => {
    const { Route, On, Allow } = readMaintenance(body);
    const [, name = "", path] = /^(?:https?:\/\/)?([^/]*)(\/.*)?$/s.exec(Route) ?? [];
    const host = routeHost(name) ?? refuse(name, "a host name");
    const allow = Allow?.map((it) => subnet(it) ?? refuse(it, "an address or a subnet")) ?? [];
    const all = await (await cluster.requireManager()).features.sites.list(false);
    // routes may have been added for the host since its maintenance began
    const earlier = On ? [] : all.filter(({ HostsInMaintenance }) => HostsInMaintenance?.includes(host));
    const named = [...routesServing(all, host), ...earlier].filter(
      ({ Path }) => path === undefined || Path === path || `${Path}/` === path,
    );
    const ids = [...new Set(named.map(({ ID }) => ID))];
    if (ids.length === 0) throw new CreelError("no_such_route", { host: host + (path ?? ""), more: "" });
    await cluster.control({ kind: { $case: "setMaintenance", value: { routes: ids, on: On, allow, host } } });
    return { Routes: [...new Set(named.map(({ Path }) => host + Path))] };
  });

  rest.add("POST /creel/routes/pause", "admin:route", async ({ body }, reply) => {
    const { NodeID, Seconds } = readPause(body);
    const current = await view();
    const { id } = findNode(current, NodeID, cluster.local().id);
    const until = Math.round(clock.now()) + Seconds * 1000;
    const ofRemoved = current
      .of(NODE_PAUSES)
      .list()
      .filter((each) => !current.node(each.id));
    const own = Seconds === 0 ? NODE_PAUSES.remove(id) : NODE_PAUSES.put({ id, meta: undefined, until });
    await cluster.control(write([own, ...ofRemoved.map((each) => NODE_PAUSES.remove(each.id))]));
    return reply.code(204).send();
  });

  rest.add("GET /creel/routes/dns", "read:route", async () =>
    httpSettings(await view()).dnsDomains.map(({ name, provider, environment, resolvers, recordsOnly }) => ({
      Name: name,
      Provider: provider,
      Variables: Object.keys(environment).sort(),
      Resolvers: resolvers,
      Certificates: !recordsOnly,
    })),
  );

  rest.add("POST /creel/routes/dns", "admin:route", async ({ body }) => {
    const { Name, Provider, Env, Resolvers, Certificates } = readDnsDomain(body);
    const recordsOnly = Certificates === false || Provider === "program" || undefined;
    const value = {
      name: Name,
      provider: Provider,
      environment: Env ?? {},
      resolvers: Resolvers ?? [],
      recordsOnly,
    };
    const doubts = recordsOnly
      ? []
      : await (await cluster.requireManager()).features.sites.checkDnsProvider(Provider);
    const { id, warnings } = await cluster.control({ kind: { $case: "setDnsDomain", value } });
    return { Name: id, Warnings: [...doubts, ...warnings] };
  });

  rest.add("DELETE /creel/routes/dns/:name", "admin:route", async ({ params }, reply) => {
    await cluster.control({ kind: { $case: "removeDnsDomain", value: params.name } });
    return reply.code(204).send();
  });

  rest.add("GET /creel/routes/settings", "read:route", async () => toSettings(httpSettings(await view())));

  rest.add("POST /creel/routes/settings", "admin:route", async ({ body }) => {
    const { AcmeEmail, AcmeDirectory, AcmeCA, AcmeSkipCheck, AcmeEabID, AcmeEabKey, TrustedProxies } =
      readSettings(body);
    if (Boolean(AcmeEabID) !== Boolean(AcmeEabKey))
      throw invalid("external account binding (EAB) needs both its id and its key");
    const before = httpSettings(await view());
    const after: StoredSettings = {
      ...before,
      acmeEmail: AcmeEmail ?? before.acmeEmail,
      acmeDirectory: AcmeDirectory ?? before.acmeDirectory,
      acmeCa: AcmeCA ? certificatesIn(AcmeCA) : (AcmeCA ?? before.acmeCa),
      acmeSkipCheck: AcmeSkipCheck ?? before.acmeSkipCheck,
      acmeEabId: AcmeEabID ?? before.acmeEabId,
      acmeEabKey: AcmeEabID === "" ? "" : AcmeEabKey || before.acmeEabKey,
      trustedProxies:
        TrustedProxies?.map((it) => subnet(it) ?? refuse(it, "an address or a subnet")) ??
        before.trustedProxies,
    };
    await cluster.control(write([HTTP_SETTINGS.put(after, before.meta?.version ?? ABSENT)]));
    return toSettings(after);
  });
}

function refuse(value: string, expected: string): never {
  throw invalid(`${JSON.stringify(value.slice(0, 100))} is not ${expected}`);
}

/** Extracts the certificates, so that a key in the same file is not stored. */
function certificatesIn(pem: string): string {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [""];
  try {
    return blocks.map((block) => new X509Certificate(block)).join("");
  } catch {
    throw invalid("the ACME server's CA is not a certificate in PEM format");
  }
}

function toSettings(stored: StoredSettings): HttpSettings {
  return {
    AcmeEmail: stored.acmeEmail,
    AcmeDirectory: stored.acmeDirectory,
    AcmeCA: stored.acmeCa,
    AcmeSkipCheck: stored.acmeSkipCheck,
    AcmeEabID: stored.acmeEabId ?? "",
    TrustedProxies: stored.trustedProxies,
  };
}
