// Every label that Creel reads or sets. The checks of labels take their keys from here, docs/reference/labels.md is made from it, and
// tools/tidy refuses a label in the code that it lacks.

/** What a label means, in Markdown with links from docs/reference, and what holds without it. */
export type LabelRow = readonly [meaning: string, byDefault?: string];

/** Labels by their keys after a common prefix. */
export type LabelRows = Readonly<Record<string, LabelRow>>;

/** After `creel.http.`: where a route leads, and how. */
export const ROUTE_KEYS: LabelRows = {
  hosts: [
    "The domain names to serve. The wildcard `*.shop.example` matches one subdomain level, and gets the requests that no exact name matches. `*` is the [catch-all](../networking/load-balancers.md).",
    "required",
  ],
  paths: [
    "Path prefixes, such as `/api`, of ASCII letters, digits and `-._~@`. They match whole segments, and the longest match wins.",
    "`/`",
  ],
  port: ["The container port that requests are forwarded to.", "the image's only exposed port"],
  "strip-path": [
    "`true`: strip the path prefix before forwarding, and pass it in `X-Forwarded-Prefix`.",
    "`false`",
  ],
  redirect: ["A URL to redirect to, with status 308. The request's path and query are appended."],
  https: [
    "`redirect`: redirect HTTP to HTTPS. `optional`: serve both. `off`: serve only HTTP.",
    "`redirect`",
  ],
  protocol: [
    "The upstream protocol: `http`; `h2c` for HTTP/2, which gRPC always uses; `https` for TLS without certificate verification.",
    "`http`",
  ],
  http2: [
    "`false`: disable HTTP/2 for HTTPS clients, on all paths of the host. Clients without HTTP/1.1, such as gRPC's, keep it.",
    "`true`",
  ],
  sticky: ["`true`: sticky sessions. A cookie sends each client to the same replica.", "`false`"],
  "basic-auth": [
    "Basic authentication: a secret with `USER:PASSWORD` lines, or the output of `htpasswd -nB USER`.",
  ],
  certificate: [
    "Your own TLS certificate: one or more secrets with the certificate, its chain and its key, in PEM format.",
    "an automatic certificate",
  ],
  allow: ["IP allowlist: the client addresses and subnets that have access.", "all"],
  "max-body": ["The maximum size of a request body (upload limit), such as `10m`.", "no limit"],
  rate: ["The rate limit per client and node: `100/s`, `600/m`, `1000/h`.", "no limit"],
  log: ["`false`: no access log.", "`true`"],
  timeout: [
    "Upstream timeout: how long a container may take to start its response, or to read more of a request. A duration such as `90s`, or `none`.",
    "`5m`",
  ],
  "client-timeout": [
    "Client idle timeout: how long a client may pause while it sends or reads, or `none`.",
    "`60s` to send, `5m` to read",
  ],
};

/** After `creel.http.`: what the proxy does to a route's requests and answers. */
export const ROUTE_RULE_KEYS: LabelRows = {
  hsts: [
    "HSTS: browsers use only HTTPS for a year. `true`, `subdomains` (includes subdomains), or `preload` (also allows the preload list).",
    "`false`",
  ],
  redirects: [
    "Redirect rules with regular expressions, one per line, with the status 301, 302, 303, 307 or 308.",
  ],
  compress: ["`true`: compress responses with zstd or gzip.", "`false`"],
  "forward-auth": [
    "Forward authentication: the URL of a service in the cluster that allows or denies each request.",
  ],
  "forward-auth-headers": [
    "The headers of the authentication response that are passed to your containers.",
    "none",
  ],
  "error-page": ["Custom error page: the URL of a service in the cluster that serves it."],
  "error-statuses": ["The status codes that get the error page, such as `404,500-599`.", "`502-504`"],
  "request-header.NAME": ["Sets the request header NAME. An empty value removes it."],
  "response-header.NAME": ["Sets or removes the response header NAME, also on the proxy's own responses."],
};

/** After `creel.scale.`: the rule for the number of replicas. */
export const SCALE_KEYS: LabelRows = {
  min: [
    "The minimum number of replicas. With `0`, the service [scales to zero](../deploy/autoscaling.md) when it is idle.",
    "`1`",
  ],
  max: ["The maximum number of replicas.", "required; `1` for a service that only scales to zero"],
  cpu: ["The target CPU usage per replica, such as `70%`."],
  requests: ["The target number of concurrent requests per replica.", "`10`, if no other target is set"],
  idle: [
    "The idle timeout: with a minimum of 0, the service sleeps after this long without a request. At least `1s`.",
    "`15m`",
  ],
  "down-after": [
    "The scale-down delay: how long the load must stay lower before replicas are removed, from `5s` to `1h`.",
    "`5m`",
  ],
  metric: ["The port and path of a custom metric, such as `:9090/metrics`."],
  "metric.target": ["The target value of the custom metric per replica.", "required with `metric`"],
  "metric.name": [
    "The name of the metric, if the response is in the Prometheus text format.",
    "the response is a plain number",
  ],
  "metric.combine": [
    "`max`: each replica reports the value for the whole service. `sum`: each reports its own share.",
    "`max`",
  ],
};

/** After `creel.scale.`: they concern sleeping alone, and need no rule. */
export const SLEEP_KEYS: LabelRows = {
  with: ["The services that depend on this one. It sleeps and wakes with them."],
  wait: ["How long a request waits for the service to wake, from `1s` to `10m`.", "`60s`"],
};

/** After `creel.schedule.` */
export const SCHEDULE_KEYS: LabelRows = {
  timezone: ["The time zone of the cron expression, such as `Europe/Berlin`.", "`UTC`"],
  overlap: [
    "What to do if the previous run is still running: `skip` the new run, or `replace` the old one.",
    "`skip`",
  ],
  deadline: ["How late a run may start after the cluster had no leader. At least `10s`.", "`1h`"],
  timeout: ["The timeout of a run. A run that takes longer is stopped.", "none"],
};

/** After `creel.backup.` */
export const BACKUP_KEYS: LabelRows = {
  dump: [
    "A command that writes a dump to standard output. The dump is backed up instead of the volume's files. Needs `restore`.",
  ],
  restore: ["A command that restores the dump into an empty volume."],
  path: ["The mount path of the database's volume, if the service has several volumes."],
  exclude: ["Mount paths in the container to exclude from backups, such as `/cache,/media`."],
  schedule: ["The backup schedule of a service or a volume, as a cron expression.", "the cluster's"],
  verify: [
    "`start`: a restore test starts the service on a copy of its data. `files`: it only checks the files.",
    "`start`",
  ],
  continuous: [
    "`postgres`: stream the WAL to another node, for [point-in-time recovery](../data/point-in-time-recovery.md).",
  ],
  synchronous: [
    "`true`: synchronous commits. Each commit waits until the other node has its WAL.",
    "`false`",
  ],
};

/** After `creel.members.` */
export const MEMBER_KEYS: LabelRows = {
  primary: ["A command that succeeds only on the primary. The service's address points to that member."],
  serving: ["An alternative to `primary`: the address points to all members on which the command succeeds."],
};

/** The rows by the whole names of their labels. */
export function withPrefix(prefix: string, rows: LabelRows): LabelRows {
  return Object.fromEntries(Object.entries(rows).map(([key, row]) => [prefix + key, row]));
}

/** Labels with one purpose. */
export interface LabelGroup {
  title: string;
  about: string;
  labels: LabelRows;
}

/** All labels, in the order of the reference. */
export const labelGroups = (): LabelGroup[] => [
  {
    title: "Routes",
    about:
      "These labels configure the reverse proxy, which gives a service [a domain with HTTPS](../networking/reverse-proxy.md). For a second route, add a name of your choice to its labels, as in `creel.http.www.hosts`. It inherits nothing from the first. A secret's name refers to the stack's own secret, if there is one.",
    labels: withPrefix("creel.http.", ROUTE_KEYS),
  },
  {
    title: "Route rules",
    about: "These labels [modify a route's requests and responses](../networking/middleware.md).",
    labels: withPrefix("creel.http.", ROUTE_RULE_KEYS),
  },
  {
    title: "Autoscaling and scale to zero",
    about:
      "These labels configure [autoscaling](../deploy/autoscaling.md) and [scale to zero](../deploy/autoscaling.md).",
    labels: withPrefix("creel.scale.", { ...SCALE_KEYS, ...SLEEP_KEYS }),
  },
  {
    title: "Jobs",
    about: "These labels run a [job](../deploy/jobs.md) on a cron schedule.",
    labels: {
      "creel.schedule": ["When the job runs, as a cron expression such as `0 3 * * *`."],
      ...withPrefix("creel.schedule.", SCHEDULE_KEYS),
    },
  },
  {
    title: "Backups",
    about: "These labels configure the [backups](../data/backups.md) of a service's data.",
    labels: {
      "creel.backup": [
        "On a service or a volume. `false` excludes its data from backups. `true` includes bind mounts that are excluded by default.",
      ],
      ...withPrefix("creel.backup.", BACKUP_KEYS),
    },
  },
  {
    title: "Members",
    about:
      "These labels are for [clustered applications](../data/clustered-databases.md), such as Patroni or etcd.",
    labels: {
      "creel.members": ["`true`: the replicas have stable names, and are replaced one at a time.", "`false`"],
      ...withPrefix("creel.members.", MEMBER_KEYS),
    },
  },
  {
    title: "Other labels",
    about: "In a compose file, `creel.drain` and `creel.volumes` work only under `deploy.labels`.",
    labels: {
      "creel.check": [
        "The path that Creel probes on a [new version](../deploy/zero-downtime.md). With `none`, it only opens a connection.",
        "the route's path, or `/`",
      ],
      "creel.keep-old": [
        "How long one task of the [old version](../deploy/zero-downtime.md#keep-serving-old-assets) stays after a deployment, to serve the assets of open pages, such as `1h`.",
        "`0`",
      ],
      "creel.dns.starting": [
        "`true`: `tasks.NAME` also resolves to tasks that are not healthy yet, for peer discovery.",
        "`false`",
      ],
      "creel.drain": [
        "`stop-first`: when a task moves to another node, the old one stops before the new one starts.",
        "the new one starts first, unless they would share data",
      ],
      "creel.stacks": [
        "On a network, secret, config or service: the stacks whose [deployers](../cluster/users.md) may use it, such as `shop,blog` or `*`. Only an admin can set it.",
        "none",
      ],
      "creel.public-address": [
        "On a node: its addresses for [published DNS records](../networking/dns-failover.md#set-a-nodes-public-address), such as `203.0.113.7,2001:db8::7`, or `none`. Only an admin can set it.",
        "the addresses of its interfaces",
      ],
      "creel.docker.shared": [
        "`true`: [Docker's containers](../migrate/docker-compose.md#run-creel-alongside-docker) may write to the databases in the service's bind mounts.",
        "`creel up` refuses, and `status` reports it",
      ],
      "creel.failover": [
        "Turns on [automatic failover](../data/failover.md). The value is the data loss that you accept, such as `5m`.",
        "`off`",
      ],
      "creel.standby": [
        "How often a [standby copy](../data/failover.md) of the service's volumes is refreshed on a second node, such as `1m`.",
        "`off`",
      ],
      "creel.volumes": [
        "`anywhere`: the service's volumes are only caches. Its tasks may move without them, and they are not backed up.",
        "tasks [stay with their data](../data/volumes.md)",
      ],
    },
  },
  {
    title: "Labels that Creel sets",
    about: "You can read them and filter by them. Do not change them.",
    labels: {
      "creel.addresses": [
        "On a service: the virtual IP addresses set in its compose file. Only an admin can set it.",
      ],
      "creel.anonymous": ["On a volume that `creel up` has named: where it is mounted."],
      "creel.cluster": [
        "On the cluster: the name that `creel cluster create` has given it. Only an admin can set it.",
      ],
      "creel.container-name": ["On a service: its `container_name`."],
      "creel.continuous-backup": ["On a helper container of a continuous backup. Only an admin can set it."],
      "creel.copy": [
        "On a helper container that copies files into or out of a volume. Only an admin can set it.",
      ],
      "creel.implied-job": ["On a service that has become a job without `deploy.mode`."],
      "creel.path": ["On a volume: the bind mount path in the compose file that it replaces."],
      "creel.pre-start": ["On a job: the service whose `pre_start` hook it is."],
      "creel.project": ["On a service: the project name in `.env`, if its stack has kept a different name."],
      "creel.replaced": ["On a volume: the volume whose previous data it holds. Only an admin can set it."],
      "creel.run": ["On the service of a one-off task: the service that it runs."],
      "creel.scratch-for": ["On a temporary volume: the volume that it is for. Only an admin can set it."],
      "creel.ssh": [
        "On a node: the SSH address that `creel cluster create` or `creel node add` used. Only an admin can set it.",
      ],
    },
  },
];
