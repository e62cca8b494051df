// The releases that releases.long.test.ts deploys.
import { MOUNTS } from "../../src/sites/sites.ts";

const PROGRAM = ["/node", "/creel/e2e/src/sites/release.ts"];
/** What the program needs of the host. */
export const BINDS = MOUNTS.map(([from, to]) => `${from}:${to}:ro`);
/** Longer than the 30 s after which a silent task once counted as ready. */
const SLOW_MS = process.env.CREEL_TEST_LONG ? 50_000 : 33_000;
const HEALTHY = { test: ["CMD", "/node", "--version"], interval: "2s", timeout: "60s" };

type Keys = Record<string, unknown>;

/** A release of a site, and its expected outcome. */
export interface Release {
  title: string;
  /** The name of its stack. */
  name: string;
  /** The variables of the new version. */
  environment?: Record<string, string | number>;
  /** Keys of the site in both versions. */
  keys?: Keys;
  /** Keys of the new version alone. */
  newKeys?: Keys;
  /** The port of the new version's route. */
  routePort?: number;
  /** Further services, by the version. */
  others?: (version: number) => Keys;
  /** Visitors use this published port instead of a route. */
  published?: number;
  replicas?: number;
  /** Further keys of `deploy`. */
  deploy?: Keys;
  needsDatabase?: boolean;
  options?: string[];
  /** The site writes to a volume. */
  hasVolume?: boolean;
  /** The exit code of `creel up`. */
  status: 0 | 1;
  says: RegExp;
  /** How many requests may fail. */
  failures: number;
}

/** A service that runs the program with these variables. */
export function program(environment: Keys, keys: Keys = {}): Keys {
  return { image: "site", entrypoint: PROGRAM, volumes: BINDS, environment, ...keys };
}

const SHORT_TIMEOUT = ["--timeout", "20s"];
const ONE_PER_NODE = { placement: { max_replicas_per_node: 1 } };

/** The releases that every run tests. */
export const RELEASES: Release[] = [
  {
    title: "opens its port and dies 8 s later",
    name: "dies",
    environment: { FAULT: "dies" },
    replicas: 2,
    status: 1,
    says: /dies_web\.\d failed on node\d: exit 1[\s\S]*ImportError/,
    failures: 20,
  },
  {
    title: "listens on another port",
    name: "port",
    environment: { PORT: 8001 },
    options: SHORT_TIMEOUT,
    status: 1,
    says: /listens on port 8001, but not on port 8000/,
    failures: 0,
  },
  {
    title: "listens on 127.0.0.1 and passes its health check",
    name: "loopback",
    environment: { FAULT: "loopback" },
    keys: { healthcheck: HEALTHY },
    options: SHORT_TIMEOUT,
    status: 1,
    says: /listens on port 8000 only at localhost/,
    failures: 0,
  },
  {
    title: "needs long to listen, and has no health check",
    name: "slow",
    environment: { DELAY_MS: SLOW_MS },
    options: ["--probation", "3s"],
    status: 0,
    says: /the new version is serving with the old one on standby/,
    failures: 0,
  },
  {
    title: "answers its health check, and 500 to all else",
    name: "errors",
    environment: { FAULT: "errors" },
    keys: { healthcheck: HEALTHY },
    status: 1,
    says: /responds to GET \/ with 500 .*the old version: 0 of[\s\S]*Internal Server Error/,
    failures: 0,
  },
  {
    title: "refuses its own host name",
    name: "host",
    environment: { FAULT: "unknown-host" },
    status: 1,
    says: /responds to GET \/ with 400 .*the old version: 0 of/,
    failures: 0,
  },
  {
    title: "answers 500, and shares a volume between its replicas",
    name: "shared",
    environment: { FAULT: "errors" },
    hasVolume: true,
    replicas: 2,
    status: 1,
    says: /responds to GET \/ with 500 .*the old version: 0 of/,
    failures: 0,
  },
  {
    title: "answers 500, and has a volume of its own",
    name: "own",
    environment: { FAULT: "errors" },
    hasVolume: true,
    status: 1,
    // on a busy machine, Creel's request waits behind those of the visitors that the proxy has held
    says: /(responds to GET \/ with 500|does not respond to GET \/) \(\d+ of \d+ requests failed\)|returns errors to visitors/,
    // the rollback needs a restart
    failures: Number.POSITIVE_INFINITY,
  },
  {
    title: "dies, and has no room beside the old one",
    name: "room",
    environment: { FAULT: "dies" },
    deploy: ONE_PER_NODE,
    replicas: 3,
    status: 1,
    says: /room_web\.\d failed on node\d: exit 1/,
    failures: 20,
  },
  {
    title: "answers 500 on a published port",
    name: "published",
    environment: { FAULT: "errors" },
    published: 8090,
    status: 1,
    says: /responds to GET \/ with 500/,
    failures: 0,
  },
  {
    title: "has a worker that dies",
    name: "worker",
    others: (version) => ({ jobs: program({ FAULT: version === 2 ? "dies" : "" }) }),
    status: 1,
    says: /worker_jobs\.1 failed on node\d: exit 1[\s\S]*ImportError/,
    failures: 0,
  },
  {
    title: "runs out of memory",
    name: "memory",
    environment: { FAULT: "grows" },
    keys: { mem_limit: "200m", memswap_limit: "200m" },
    status: 1,
    says: /out of memory/,
    failures: 20,
  },
  {
    title: "hangs after accepting",
    name: "hangs",
    environment: { FAULT: "hangs" },
    options: SHORT_TIMEOUT,
    status: 1,
    says: /accepts connections on port 8000, but does not respond to GET \//,
    failures: 0,
  },
  {
    title: "hangs once it has visitors",
    name: "later",
    environment: { FAULT: "hangs-later" },
    keys: { stop_grace_period: "1s" },
    status: 1,
    says: /does not respond to GET \//,
    failures: 20,
  },
  {
    title: "fails a third of its requests",
    name: "third",
    environment: { FAULT: "third" },
    status: 1,
    says: /responds to GET \/ with 500/,
    failures: 0,
  },
  {
    title: "fails a third of what only visitors ask",
    name: "posts",
    environment: { FAULT: "third-of-posts" },
    options: ["--probation", "60s"],
    status: 1,
    says: /returns errors to visitors/,
    failures: 20,
  },
  {
    title: "has a migration that fails",
    name: "migration",
    keys: { depends_on: { migrate: { condition: "service_completed_successfully" } } },
    others: (version) => ({
      migrate:
        version === 2
          ? program({ FAULT: "dies-at-once" })
          : program({}, { entrypoint: ["/node", "--version"] }),
    }),
    status: 1,
    says: /migration_migrate failed on node\d: exit 1[\s\S]*ImportError/,
    failures: 0,
  },
  {
    title: "is good, while the database is away",
    name: "away",
    needsDatabase: true,
    options: ["--probation", "8s"],
    status: 0,
    says: /responds to GET \/ with 500, like the previous version/,
    failures: 0,
  },
  {
    title: "is good, and moves to another port with its route",
    name: "moves",
    environment: { PORT: 8001, DELAY_MS: 2000 },
    routePort: 8001,
    options: ["--probation", "3s"],
    status: 0,
    says: /is complete/,
    failures: 0,
  },
];

/** Unit tests cover their rules, so only the long run has these. */
export const FURTHER: Release[] = [
  {
    title: "has a post_start hook that fails",
    name: "hook",
    newKeys: { post_start: [{ command: ["/node", "--no-such-option"] }] },
    status: 1,
    says: /hook_web\.1 failed on node\d: .*post_start exited with code 9/,
    failures: 0,
  },
  {
    title: "dies, and stops the old task first",
    name: "stops",
    environment: { FAULT: "dies" },
    deploy: { update_config: { order: "stop-first" } },
    status: 1,
    says: /stops_web\.1 failed on node\d: exit 1[\s\S]*ImportError/,
    failures: Number.POSITIVE_INFINITY,
  },
  {
    title: "is good, and has no room beside the old one",
    name: "tight",
    deploy: ONE_PER_NODE,
    replicas: 3,
    options: ["--probation", "3s"],
    status: 0,
    says: /is complete/,
    failures: 0,
  },
];

/** The releases whose leader is lost during the probation. */
export const WITHOUT_LEADER: Release[] = [
  {
    title: "is good",
    name: "kept",
    status: 0,
    says: /is complete/,
    failures: 0,
    options: ["--probation", "12s"],
  },
  {
    title: "dies",
    name: "lost",
    environment: { FAULT: "dies" },
    status: 1,
    says: /exit 1[\s\S]*ImportError/,
    failures: 20,
  },
];
