import { maybe, type Static, Type } from "./schema.ts";

/** A host name and path that the proxies of all nodes serve. */
export interface HttpRoute {
  /** `HOST/PATH`, such as `shop.example/` or `shop.example/api`. */
  ID: string;
  /** May begin with `*.`; `*` stands for all hosts. */
  Host: string;
  Path: string;
  ServiceID: string;
  ServiceName: string;
  /** Absent if the service belongs to no stack. */
  Stack?: string;
  /** The redirect target, if the route redirects instead of forwarding to tasks. */
  Redirect?: string;
  /** Present while its visitors get status 503, except those from the subnets in `Allow`. `Since` is RFC 3339. */
  Maintenance?: { Since: string; Allow: string[] };
  /** For a wildcard route: the hosts that are individually in maintenance. */
  HostsInMaintenance?: string[];
  /** The tasks that get requests, and the number that the service should have. */
  Tasks: { Serving: number; Desired: number };
  /** The service is scaled to zero, and the next request wakes it. */
  Asleep?: boolean;
  /** Absent if the host has no HTTPS, and briefly after the route is created. */
  Certificate?: HostCertificate;
  /** Why the route is not served as configured. */
  Error?: string;
  /** Its tasks run, but the proxies reach none of them, or most of their responses have been errors for a minute. */
  Failure?: "unreachable" | "errors";
}

/** The certificate with which a host name is served. */
export interface HostCertificate {
  Host: string;
  /** `acme`: from the ACME CA; `secret`: the user's own; `cluster`: signed by the cluster's CA for sites. */
  Source: "acme" | "secret" | "cluster";
  /** The common name of the issuer. */
  Issuer: string;
  /** RFC 3339 */
  NotBefore: string;
  /** RFC 3339 */
  NotAfter: string;
  /** RFC 3339; absent for certificates from secrets. */
  RenewAt?: string;
  /** A user-requested renewal is in progress. */
  Renewing?: boolean;
  /** Why the latest attempt to get or renew a certificate has failed. Absent after a success. */
  Failure?: { Message: string; Since: string; Attempts: number; RetryAt: string };
}

/** A proxy's counters of the responses of a route or a task. */
export interface ResponseMetrics {
  /** Response counts by status class, 1xx to 5xx. The last class has all errors, including gRPC's. */
  Responses: number[];
  /**
   * A non-cumulative histogram of the time to response headers: one bucket for each of {@link LATENCY_BOUNDS}, and one for
   * slower responses.
   */
  Latencies: number[];
  LatencySeconds: number;
}

/**
 * Counters of one route on one node, since its proxy started serving the route. A request counts on the node where it arrives.
 */
export interface RouteMetrics extends ResponseMetrics {
  /** {@link HttpRoute.ID} */
  Route: string;
  /** Requests retried on another task or connection. */
  Retries: number;
  /** Requests whose client left before the response began. They are not among `Responses`. */
  Dropped?: number;
  /** Those of them that had waited for 5 s or more, except for gRPC calls at their deadline. */
  Abandoned?: number;
  /** Responses below 500 for scripts, styles, images and the like. */
  Assets?: number;
  /** Requests still awaiting a response, excluding uploads. */
  Waiting?: number;
}

/** The upper bounds of {@link RouteMetrics.Latencies}, in seconds. */
export const LATENCY_BOUNDS: readonly number[] = [
  0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** The state of one node's proxy. */
export interface ProxyStatus {
  NodeID: string;
  Hostname: string;
  /** Why the node could not be queried. */
  Error?: string;
  /** The proxy's problems, such as being unable to bind port 80. */
  Problems: string[];
  /** Whether a load balancer has probed the proxy's readiness within the last two minutes. */
  HasBalancer?: boolean;
  Routes: RouteMetrics[];
}

/** Whether visitors can connect to a node. */
export interface NodeExposure {
  NodeID: string;
  Hostname: string;
  /** Absent if the node does not know one, as behind a cloud's NAT. */
  PublicAddress?: string;
  /** The route ports that should be public and, as far as the cluster can determine, are. */
  Open: number[];
  /** The route ports that the node's firewall blocks, or that another node cannot connect to. */
  Closed: number[];
  /** The node has not responded, so nothing is known. */
  Unchecked?: boolean;
  /** Why the ports are closed, and how to open them. */
  Cause?: string;
}

/** One request in the access log. */
export interface AccessLogEntry {
  /** RFC 3339 */
  Time: string;
  Node: string;
  Client: string;
  Method: string;
  Host: string;
  /** Without the query. */
  Path: string;
  /** 499 if the client left before the response began. */
  Status: number;
  /** The `grpc-status` of a gRPC call. 1 if its client cancelled it, and 14 if its stream broke. */
  GrpcStatus?: number;
  /** The request counts as an error. */
  Failed?: boolean;
  /** Time until the response headers. */
  Milliseconds: number;
  Route: string;
  /** Why the proxy itself responded with 502, 503 or 504; absent for responses from tasks. */
  Cause?:
    | "no-task"
    | "refused"
    | "node-unreachable"
    | "unanswered"
    | "invalid-answer"
    | "timeout"
    | "overloaded"
    | "forward-auth"
    | "maintenance"
    | "wake-crashed"
    | "wake-timeout"
    | "wake-dependency"
    | "wake-queue-full";
  /** The id of the task that has served the request, or that the cause is about. */
  Task?: string;
  /** That task's name, such as `web.2`, as long as the managers know it. */
  Replica?: string;
  /** The version of the service's spec that the task runs. A later version has a higher number. */
  Version?: number;
}

/** The cluster's settings for all routes. */
export interface HttpSettings {
  /** Empty: no certificates are ordered. Setting it accepts the CA's terms. */
  AcmeEmail: string;
  /** Empty: Let's Encrypt. */
  AcmeDirectory: string;
  /** PEM: the roots to trust for the directory. Empty: the system's. */
  AcmeCA: string;
  /** Order certificates without first checking that the name resolves to the cluster. */
  AcmeSkipCheck: boolean;
  /** The key id for external account binding (EAB); empty if the CA needs none. The key is never shown. */
  AcmeEabID: string;
  /** Addresses and subnets of proxies in front of the cluster, whose `X-Forwarded-*` headers are trusted. */
  TrustedProxies: string[];
}

/** A partial update of {@link HttpSettings}: absent fields are unchanged. */
export const HttpSettingsSchema = Type.Object({
  AcmeEmail: maybe(Type.String({ maxLength: 254 })),
  AcmeDirectory: maybe(Type.String({ maxLength: 2_000 })),
  AcmeCA: maybe(Type.String({ maxLength: 500_000 })),
  AcmeSkipCheck: maybe(Type.Boolean()),
  AcmeEabID: maybe(Type.String({ maxLength: 1_000 })),
  AcmeEabKey: maybe(Type.String({ maxLength: 1_000 })),
  TrustedProxies: maybe(Type.Array(Type.String())),
});

/** A domain with its DNS provider. */
export interface DnsDomain {
  Name: string;
  /** lego's code of the DNS provider. */
  Provider: string;
  /** The names of the provider's variables. Their values are never shown. */
  Variables: string[];
  Resolvers: string[];
  /** Whether its hosts get their certificates by DNS-01. */
  Certificates: boolean;
}

/** The body of POST /creel/routes/dns. */
export const DnsDomainSchema = Type.Object({
  Name: Type.String({ maxLength: 300 }),
  Provider: Type.String({ maxLength: 100 }),
  /** The provider's credentials and settings. */
  Env: maybe(Type.Record(Type.String(), Type.String())),
  /** Name servers to query instead of the manager's own. */
  Resolvers: maybe(Type.Array(Type.String())),
  /** False: the provider is only for published records. */
  Certificates: maybe(Type.Boolean()),
});

/** The body of POST /creel/routes/renew. */
export const RenewalSchema = Type.Object({
  Host: Type.String({ maxLength: 300 }),
  /** Revokes the current certificate after the renewal. */
  Revoke: maybe(Type.Boolean()),
});

/** The body of POST /creel/routes/maintenance. */
export const MaintenanceSchema = Type.Object({
  /** `HOST` for all its paths, also those that a wildcard serves, or `HOST/PATH` for one route. */
  Route: Type.String({ maxLength: 600 }),
  On: Type.Boolean(),
  /** Addresses and subnets of the clients that still reach the tasks. */
  Allow: maybe(Type.Array(Type.String())),
});

/** The body of POST /creel/routes/pause. */
export const PauseSchema = Type.Object({
  NodeID: Type.String({ maxLength: 100 }),
  /** 0 ends the pause. */
  Seconds: Type.Integer({ minimum: 0, maximum: 86_400 }),
});

/** The REST routes about HTTP routes. */
export interface HttpRouteApi {
  /** Lists the routes, by host and path. With `check`, also queries the nodes' proxies for errors. */
  "GET /creel/routes": { query: { check?: boolean }; response: HttpRoute[] };
  /** Returns the state and counters of every node's proxy. Empty while there are no routes. */
  "GET /creel/routes/proxies": { response: ProxyStatus[] };
  /** Inspects the nodes' firewalls, and probes ports 80 and 443 between nodes. Empty while there are no routes. */
  "GET /creel/routes/exposure": { response: NodeExposure[] };
  /** Returns the access log of all nodes, oldest first. `Missing` lists the nodes that did not respond. */
  "GET /creel/routes/log": {
    query: { host?: string; tail?: number };
    response: { Entries: AccessLogEntry[]; Missing: string[] };
  };
  /** The root certificate of the cluster's CA for sites, as PEM. It is made for the first route with HTTPS. */
  "GET /creel/routes/ca": { response: { Certificate: string } };
  /** Orders a host's certificate now, with a new key. */
  "POST /creel/routes/renew": { body: Static<typeof RenewalSchema>; status: 204 };
  /** Turns maintenance mode on or off for routes, and returns the host and path of each. */
  "POST /creel/routes/maintenance": {
    body: Static<typeof MaintenanceSchema>;
    response: { Routes: string[] };
  };
  /** Temporarily fails the node's readiness check for load balancers. The node still serves all requests. */
  "POST /creel/routes/pause": { body: Static<typeof PauseSchema>; status: 204 };
  /** The domains that have a DNS provider: for certificates by DNS-01, and for published records. */
  "GET /creel/routes/dns": { response: DnsDomain[] };
  /** Adds or replaces a domain's DNS provider. */
  "POST /creel/routes/dns": {
    body: Static<typeof DnsDomainSchema>;
    response: { Name: string; Warnings: string[] };
  };
  /** Removes a domain's DNS provider and its credentials. Certificates stay until they expire. */
  "DELETE /creel/routes/dns/:name": { status: 204 };
  /** The settings for all routes. */
  "GET /creel/routes/settings": { response: HttpSettings };
  /** Changes the settings for all routes. */
  "POST /creel/routes/settings": { body: Static<typeof HttpSettingsSchema>; response: HttpSettings };
}
