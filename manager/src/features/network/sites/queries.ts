import { compareIds, messageOf, type Why } from "@creel/shared";
import type { AccessLogEntry, HttpRoute, NodeExposure, ProxyStatus } from "@creel/shared/api/http-routes";
import { timeText } from "@creel/shared/cron";
import { httpSettings } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { taskName } from "../../../diagnostics/causes/format.ts";
import { accessLog, routeCounter } from "../../../diagnostics/proxies/counters.ts";
import { type Counter, type Sample, sampleProxies } from "../../../diagnostics/proxies/sampler.ts";
import type { HostExplainers, ManagerContext } from "../../../feature.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";
import { checkDnsProvider, type FindDnsProviders } from "./acme/providers.ts";
import { isOrderedByHttp } from "./certificates.ts";
import { claimsOf } from "./claims.ts";
import { checkExposure } from "./exposure.ts";
import { listRoutes } from "./list.ts";
import { checkName, probeOf } from "./name-check.ts";
import type { Web } from "./web.ts";
import { type RouteDiagnostics, routedHost, whyRoute } from "./why.ts";

const TIMEOUT_MS = 8_000;

type RouteQueriesDependencies = ManagerContext &
  HostExplainers & { web: Web; findDnsProviders: FindDnsProviders };

/** Serves the read-only API for routes: lists, explanations, proxy status and access logs. */
export class RouteQueries {
  readonly #dependencies: RouteQueriesDependencies;
  #exposure: Promise<NodeExposure[]> | undefined;

  constructor(dependencies: RouteQueriesDependencies) {
    this.#dependencies = dependencies;
  }

  /** With `check`, also queries the proxies for problems. */
  async list(check: boolean): Promise<HttpRoute[]> {
    const problems = check ? await this.#problems() : [];
    return listRoutes(await this.#dependencies.replica.linearizableView()).map((route) => {
      const own = problems.find(({ serviceId }) => serviceId === route.ServiceID && !route.Redirect);
      return {
        ...route,
        Error: route.Error ?? (own ?? problems.find(({ serviceId }) => serviceId === ""))?.text,
      };
    });
  }

  async why(nameOrUrl: string): Promise<Omit<Why, "kind">> {
    const { replica, web, clock, why, explainers } = this.#dependencies;
    const view = await replica.linearizableView();
    const whyService = (id: string) => why(view, "service", id);
    const host = routedHost(view, nameOrUrl);
    const shouldCheckName = isOrderedByHttp(view, host) && !httpSettings(view).acmeSkipCheck;
    const [name, problems, exposure] = await Promise.all([
      shouldCheckName ? checkName(web, host, probeOf(view.cluster().id)).then(({ problem }) => problem) : "",
      this.#problems(),
      this.exposure(),
    ]);
    for (const { Cause } of exposure) if (Cause) problems.push({ text: Cause, serviceId: "" });
    const own = whyRoute(view, host, { name, problems, whyService }, clock.now());
    const all = [own, ...explainers.flatMap((each) => each.explainHost?.(view, host, own.now) ?? [])];
    return {
      ...own,
      summary: all.map(({ summary }) => summary).join("; "),
      causes: all.flatMap(({ causes }) => causes),
    };
  }

  /** Concurrent calls share one check. */
  async exposure(): Promise<NodeExposure[]> {
    const { replica, peers, logger } = this.#dependencies;
    const view = await replica.linearizableView();
    this.#exposure ??= checkExposure(view, peers, logger).finally(() => (this.#exposure = undefined));
    return await this.#exposure;
  }

  /** Rejects a provider that this manager's lego lacks. Returns warnings. */
  async checkDnsProvider(provider: string): Promise<string[]> {
    return await this.#dependencies.findDnsProviders().then(
      (known) => checkDnsProvider(provider, known),
      (error: unknown) => [`the provider could not be checked: ${messageOf(error)}`],
    );
  }

  async proxies(): Promise<ProxyStatus[]> {
    return (await this.#queryProxies(routeCounter(TIMEOUT_MS))).map(({ node, name, value, error }) => ({
      NodeID: node.id,
      Hostname: name,
      Error: error,
      Problems: value?.problems.map(({ text }) => text) ?? [],
      HasBalancer: value?.hasBalancer,
      Routes: [...(value?.routes.values() ?? [])],
    }));
  }

  /** The latest requests across all nodes, oldest first, and the names of the nodes that did not respond. */
  async log(host: string, lines: number): Promise<{ Entries: AccessLogEntry[]; Missing: string[] }> {
    const responses = await this.#queryProxies(accessLog({ host, lines }));
    const view = this.#dependencies.replica.view();
    const entries = responses.flatMap(
      ({ name, value }) => value?.flatMap((line) => toEntry(view, line, name) ?? []) ?? [],
    );
    return {
      Entries: entries.sort((a, b) => compareIds(a.Time, b.Time)).slice(-lines),
      Missing: responses.filter(({ error }) => error).map(({ name }) => name),
    };
  }

  async #problems(): Promise<RouteDiagnostics["problems"]> {
    const view = this.#dependencies.replica.view();
    const responses = (await this.#queryProxies(routeCounter(TIMEOUT_MS))).filter(
      ({ node }) => !isDown(node),
    );
    const nameOf = (id: string) => view.node(id)?.description?.hostname ?? id;
    return responses.flatMap(({ name, value, error }) =>
      (value?.problems ?? [{ text: error!, serviceId: "" }]).map(({ text, serviceId }) => ({
        text: `${name}: ${text.replace(/(?<=node )\w{25}/, nameOf)}`,
        serviceId,
      })),
    );
  }

  /** Queries every node's proxy, unless there are no routes. */
  async #queryProxies<Server, T>(counter: Counter<Server, T>): Promise<(Sample<T> & { name: string })[]> {
    const view = await this.#dependencies.replica.linearizableView();
    const nodes = claimsOf(view).served.size === 0 ? [] : view.nodes();
    const samples = await sampleProxies(this.#dependencies, counter, nodes);
    return samples
      .map((each) => ({ ...each, name: hostnameOf(each.node) }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }
}

/** Parses an access log line. */
function toEntry(view: StoreView, line: string, node: string): AccessLogEntry | undefined {
  try {
    const {
      time,
      client,
      method,
      host,
      path,
      status,
      microseconds,
      route,
      cause,
      task,
      version,
      grpc,
      error,
    } = JSON.parse(line);
    const record = task && view.record(String(task));
    return {
      Time: timeText(time),
      Node: node,
      Client: String(client),
      Method: String(method),
      Host: String(host),
      Path: String(path),
      Status: Number(status),
      ...(grpc !== undefined && { GrpcStatus: Number(grpc) }),
      ...(error && { Failed: true }),
      Milliseconds: microseconds / 1000,
      Route: String(route),
      ...(cause && { Cause: String(cause) }),
      ...(task && { Task: String(task) }),
      ...(record && { Replica: taskName(view, record) }),
      ...(version && { Version: Number(version) }),
    };
  } catch {
    // skip truncated lines
    return undefined;
  }
}
