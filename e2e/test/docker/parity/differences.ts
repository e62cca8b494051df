// The table of differences in docs/migrate/docker-compose.md. All other facts must be equal.

/** A row of the table, and the observations that show it. */
export interface Difference {
  /** Its first cell. */
  row: string;
  scenario: "lifecycle" | "failures" | "deployments" | "mounts";
  facts: [key: RegExp, compose: string | RegExp, creel: string | RegExp][];
}

/** In the order of the table. */
export const DIFFERENCES: Difference[] = [
  {
    row: "`up -d` succeeds once the containers start",
    scenario: "deployments",
    facts: [[/with a crash$/, "succeeds", "fails"]],
  },
  {
    row: "An update stops the old container first",
    scenario: "mounts",
    facts: [[/loses requests$/, "true", "false"]],
  },
  {
    row: "An unhealthy container keeps running",
    scenario: "failures",
    facts: [[/unhealthy: runs again/, "false", "true"]],
  },
  {
    row: "A service without `restart` stays down",
    scenario: "failures",
    facts: [[/no-policy: runs again/, "false", "true"]],
  },
  {
    row: "A container that cannot start again is retried forever",
    scenario: "failures",
    facts: [[/stale-pid: runs again/, "false", "true"]],
  },
  {
    row: "The host name changes with each update",
    scenario: "lifecycle",
    facts: [
      [/db: host name/, "its id", "shop-db-1"],
      [/^(update|up again): db: same host name/, "false", "true"],
    ],
  },
  {
    row: "Containers are listed as `shop-web-1`, or by `container_name`",
    scenario: "lifecycle",
    facts: [[/: container name/, /^\/(database|shop-\w+-1)$/, /^\/shop_\w+\.1\.\w+$/]],
  },
  {
    row: "A log lasts as long as its container",
    scenario: "lifecycle",
    facts: [
      [
        /^(crash|reboot|restart|start again): \w+: docker logs|^(up after stop|scale down): web: docker logs/,
        "true",
        "false",
      ],
      [/^(update|scale down|up again): runs in compose logs/, "1", /^[5-7]$/],
    ],
  },
  {
    row: "A service name resolves to all replicas",
    scenario: "lifecycle",
    facts: [[/addresses of the service/, "3", "1"]],
  },
  {
    row: "A container has one interface for each network",
    scenario: "lifecycle",
    facts: [
      [/web: interfaces/, "1", "2"],
      [/tuned: interfaces/, "2", "3"],
      [/db: interfaces/, "1", "3"],
      [/db: networks/, "shop_default", "ingress,shop_default"],
    ],
  },
  {
    row: "`service_healthy` needs a health check",
    scenario: "deployments",
    facts: [[/without a health check/, "fails", "succeeds"]],
  },
  {
    row: "One-shot services run on every `up`",
    scenario: "deployments",
    facts: [[/runs of a one-shot service/, "2", "1"]],
  },
  {
    row: "A changed network is ignored or recreated, depending on the version",
    scenario: "deployments",
    facts: [[/with a changed network/, "succeeds", "fails"]],
  },
  {
    row: "Anonymous volumes survive updates",
    scenario: "lifecycle",
    facts: [[/^update: db: file in \/app/, "kept", "none"]],
  },
  {
    row: "Anonymous volumes start empty after `down`",
    scenario: "lifecycle",
    facts: [[/^up again: db: file in \/anonymous/, "none", "kept"]],
  },
  {
    row: "Secrets and configs have the owner and mode of their files",
    scenario: "lifecycle",
    facts: [[/db: secret modes/, /^(\d+:\d+ 6\d\d ?){2}$/, "0:0 444 0:0 444"]],
  },
  {
    row: "The number of processes is unlimited",
    scenario: "lifecycle",
    facts: [[/(db|web): process limit/, "max", /^\d{3,}$/]],
  },
  {
    row: "`privileged` and `devices` always work",
    scenario: "deployments",
    facts: [[/has the device/, "true", "false"]],
  },
];
