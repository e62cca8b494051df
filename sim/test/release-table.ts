// Unusual releases and their expected outcomes. The image `app:old` is replaced by `app:new`.
import type { Program } from "./programs.ts";

export interface Release {
  title: string;
  old: Program;
  next: Program;
  /** The exit code of the command. */
  status: 0 | 1;
  /** The images that run three minutes after the command has ended, by service. The default is `{ web: "new" }`. */
  runs?: Record<string, string>;
  /** The command ends within this range of seconds. */
  seconds?: [number, number];
  says?: RegExp;
  /** Some container listens on this port all the time. */
  staysOpen?: number;
}

/** `creel service create CREATE`, and then `creel COMMAND`. */
export interface ServiceRelease extends Release {
  create: string;
  /** The default is `service update --image app:new web`. */
  command?: string;
}

/** `creel up` of these services, in which `$image` is the image. Without `old`, only the second is run. */
export interface StackRelease extends Omit<Release, "old"> {
  old?: Program;
  services: string;
  options?: string;
  others?: Record<string, Program>;
}

const WEB: Program = { opens: { 80: 0 } };
const SLOW: Program = { opens: { 80: 40 } };
const LOCAL: Program = { local: [80] };
const DEBUGGED: Program = { opens: { 80: 0, 9229: 0 } };
const DATABASE: Program = { opens: { 5432: 0 } };
const NEVER = Number.POSITIVE_INFINITY;

const [PORT, INTERNAL, CHECK] = ["-p 8080:80", "--network back", "--health-cmd check"];
const VOLUME = "--mount type=volume,source=data,target=/data";
const update = (options: string): string => `service update --image app:new ${options} web`;

export const GOOD_UPDATES: ServiceRelease[] = [
  {
    title: "a shell replaces a database, to repair its volume",
    create: `${INTERNAL} ${VOLUME}`,
    old: DATABASE,
    next: {},
    status: 0,
    seconds: [45, 60],
    says: /Warning: web\.1 does not listen on port 5432/,
  },
  {
    title: "a shell replaces a database with a published port, with --force",
    create: `-p 5432:5432 ${VOLUME}`,
    command: update("--force"),
    old: DATABASE,
    next: {},
    status: 0,
    seconds: [45, 65],
  },
  {
    title: "a debugger is turned off while its port stays published",
    create: `${PORT} -p 9229:9229 ${CHECK}`,
    old: DEBUGGED,
    next: WEB,
    status: 0,
    seconds: [0, 15],
    says: /Warning: .*not on port 9229/,
  },
  {
    title: "a debugger is turned off together with its port",
    create: `${PORT} -p 9229:9229`,
    command: update("--publish-rm 9229"),
    old: DEBUGGED,
    next: WEB,
    status: 0,
    seconds: [0, 15],
  },
  {
    title: "an unpublished admin port moves to localhost",
    create: INTERNAL,
    old: { opens: { 80: 0, 2019: 0 } },
    next: { ...WEB, local: [2019] },
    status: 0,
    seconds: [0, 15],
  },
  {
    title: "a worker drops its metrics port",
    create: INTERNAL,
    old: { opens: { 9090: 0 } },
    next: {},
    status: 0,
    seconds: [45, 60],
  },
  {
    title: "a declared worker drops its metrics port",
    create: `${INTERNAL} --label creel.role=worker`,
    old: { opens: { 9090: 0 } },
    next: {},
    status: 0,
    seconds: [0, 15],
  },
  {
    title: "a passive FTP port happens to be open",
    create: "-p 20-21:20-21 -p 21000-21010:21000-21010",
    old: { opens: { 21: 0, 21003: 20 } },
    next: { opens: { 21: 0 } },
    status: 0,
    seconds: [0, 15],
  },
  {
    title: "a new metrics port opens 25 s before the main one",
    create: PORT,
    old: WEB,
    next: { opens: { 9090: 0, 80: 25 } },
    status: 0,
    seconds: [25, 40],
  },
  {
    title: "a new metrics port opens two minutes before the main one, beside the old task",
    create: `${PORT} --update-order start-first`,
    old: WEB,
    next: { opens: { 9090: 0, 80: 120 } },
    status: 0,
    staysOpen: 80,
  },
  {
    title: "a one-time migration listens on localhost for two minutes",
    create: PORT,
    command: update("--update-monitor 150s"),
    old: WEB,
    next: { opens: { 80: 120 }, local: [80] },
    status: 0,
  },
  {
    title: "the server needs four minutes instead of a second",
    create: `${PORT} --replicas 2`,
    old: WEB,
    next: { opens: { 80: 240 } },
    status: 0,
    staysOpen: 80,
  },
  {
    title: "the port opens just after the health check passes",
    create: `${PORT} ${CHECK}`,
    old: WEB,
    next: { opens: { 80: 28 }, healthyAt: 25 },
    status: 0,
  },
  {
    title: "the server moves to another port, and so does the published one",
    create: PORT,
    command: update("--publish-rm 80 --publish-add 8080:81"),
    old: WEB,
    next: { opens: { 81: 10 } },
    status: 0,
    seconds: [10, 25],
  },
  {
    title: "an internal server moves to another port",
    create: INTERNAL,
    old: WEB,
    next: { opens: { 81: 0 } },
    status: 0,
    seconds: [0, 15],
  },
  {
    title: "an internal server needs 40 s",
    create: `${INTERNAL} --replicas 2`,
    old: WEB,
    next: SLOW,
    status: 0,
    staysOpen: 80,
  },
  {
    title: "a published port is unused in both versions",
    create: `${PORT} -p 8443:443`,
    old: WEB,
    next: WEB,
    status: 0,
    seconds: [0, 20],
  },
  {
    title: "only a UDP port is published",
    create: "-p 53:53/udp",
    old: {},
    next: {},
    status: 0,
    seconds: [0, 15],
  },
  {
    title: "a forced update of a server that needs 40 s",
    create: `${PORT} --replicas 2`,
    command: update("--force"),
    old: SLOW,
    next: SLOW,
    status: 0,
    staysOpen: 80,
  },
  {
    title: "a restart of a server that needs two minutes",
    create: `${PORT} --replicas 2`,
    command: "service update --force web",
    old: { opens: { 80: 120 } },
    next: {},
    status: 0,
    runs: { web: "old" },
    staysOpen: 80,
  },
  {
    title: "a drain of a server that needs 40 s",
    create: PORT,
    command: "node update --availability drain NODE",
    old: SLOW,
    next: {},
    status: 0,
    runs: { web: "old" },
    staysOpen: 80,
  },
  {
    title: "a drain of an internal server that needs 150 s",
    create: INTERNAL,
    command: "node update --availability drain NODE",
    old: { opens: { 80: 150 } },
    next: {},
    status: 0,
    runs: { web: "old" },
    staysOpen: 80,
  },
];

export const BAD_UPDATES: ServiceRelease[] = [
  {
    title: "listens on localhost",
    create: PORT,
    old: WEB,
    next: LOCAL,
    status: 1,
    runs: { web: "old" },
    seconds: [45, 65],
    says: /only at localhost.*--force/,
  },
  {
    title: "listens on localhost, and passes its health check",
    create: `${PORT} -p 9229:9229 ${CHECK}`,
    old: DEBUGGED,
    next: { opens: { 9229: 0 }, local: [80] },
    status: 1,
    runs: { web: "old" },
    seconds: [45, 65],
    says: /only at localhost/,
  },
  {
    title: "never listens, beside other replicas",
    create: `${PORT} --replicas 3`,
    old: WEB,
    next: {},
    status: 1,
    runs: { web: "new old" },
    seconds: [300, 320],
    staysOpen: 80,
  },
  {
    title: "has lost one of two ports",
    create: `${PORT} -p 9229:9229`,
    old: DEBUGGED,
    next: WEB,
    status: 1,
    runs: { web: "old" },
    seconds: [300, 320],
    says: /not on port 9229/,
  },
  {
    title: "is a shell on a database's volume and published port, which keeps running",
    create: `-p 5432:5432 ${VOLUME}`,
    old: DATABASE,
    next: {},
    status: 1,
    seconds: [300, 320],
    says: /paused/,
  },
];

const HEALTH = "healthcheck: {test: [CMD, check]}";
const [DATA, PUBLISHED] = ["volumes: [data:/data]", 'ports: ["8080:80"]'];
const RECOVERING: Program = { ...DATABASE, healthyAt: 64, writesAt: 0 };
const CRASHING: Program = { exitsAt: 0.2 };
const SHARING = `web: {image: $image, ${PUBLISHED}, ${DATA}}, worker: {image: $image, ${DATA}}`;
const BOTH_OLD = { web: "old", worker: "old" };

export const GOOD_DEPLOYMENTS: StackRelease[] = [
  {
    title: "a crash recovery outlasts the retries of the health check",
    services: `web: {image: $image, ${HEALTH}, ${DATA}}`,
    old: DATABASE,
    next: RECOVERING,
    status: 0,
    seconds: [64, 100],
  },
  {
    title: "a first import outlasts the health check for which another service waits",
    services: `web: {image: $image, ${HEALTH}, ${DATA}}, app: {image: "app:other", depends_on: {web: {condition: service_healthy}}}`,
    others: { other: WEB },
    next: { opens: { 3306: 200 }, healthyAt: 200, writesAt: 0 },
    status: 0,
    runs: { web: "new", app: "other" },
  },
  {
    title: "a server without data listens only after its retries",
    services: `web: {image: $image, ${HEALTH}, ${PUBLISHED}}`,
    old: WEB,
    next: { opens: { 80: 90 }, healthyAt: 100 },
    status: 0,
    staysOpen: 80,
  },
  {
    title: "a new site is unhealthy until its new database is up",
    services: `web: {image: $image, ${HEALTH}, ${PUBLISHED}}, db: {image: "app:other", ${HEALTH}, ${DATA}}`,
    others: { other: RECOVERING },
    next: { ...WEB, healthyAt: 70 },
    status: 0,
    runs: { web: "new", db: "other" },
  },
  {
    title: "a debugger is turned off while its port stays published",
    services: `web: {image: $image, ${HEALTH}, ports: ["8080:80", "9229:9229"]}`,
    old: DEBUGGED,
    next: WEB,
    status: 0,
    staysOpen: 80,
    says: /WARNING: .*not on port 9229/,
  },
  {
    title: "a worker drops its metrics port",
    services: "web: {image: $image}",
    old: { opens: { 9090: 0 } },
    next: {},
    status: 0,
    says: /WARNING: .*does not listen on port 9090/,
  },
  {
    title: "a new metrics port opens 25 s before the main one",
    services: `web: {image: $image, ${PUBLISHED}, ${DATA}}`,
    old: WEB,
    next: { opens: { 9090: 0, 80: 25 } },
    status: 0,
  },
  {
    title: "an internal server needs two minutes",
    services: `web: {image: $image, deploy: {update_config: {order: start-first}}}, app: {image: "app:other", depends_on: [web]}`,
    others: { other: {} },
    old: WEB,
    next: { opens: { 80: 120 } },
    status: 0,
    runs: { web: "new", app: "other" },
    staysOpen: 80,
  },
  {
    title: "a migration needs eight minutes, with --timeout",
    services: `web: {image: $image, ${PUBLISHED}, ${DATA}}`,
    options: "--timeout 10m",
    old: WEB,
    next: { opens: { 80: 480 }, writesAt: 0 },
    status: 0,
  },
];

export const BAD_DEPLOYMENTS: StackRelease[] = [
  {
    title: "listens on localhost",
    services: `web: {image: $image, ${PUBLISHED}}`,
    old: WEB,
    next: LOCAL,
    status: 1,
    runs: { web: "old" },
    seconds: [45, 65],
    staysOpen: 80,
    says: /only at localhost.*creel up --now/,
  },
  {
    title: "listens, has no data, and fails its health check",
    services: `web: {image: $image, ${HEALTH}, ${PUBLISHED}}`,
    old: WEB,
    next: { ...WEB, healthyAt: NEVER },
    status: 1,
    runs: { web: "old" },
    seconds: [30, 45],
    staysOpen: 80,
    says: /unhealthy container/,
  },
  {
    title: "is still recovering at the deadline, and goes on",
    services: `web: {image: $image, ${HEALTH}, ${DATA}, deploy: {update_config: {failure_action: rollback}}}`,
    old: DATABASE,
    next: { ...RECOVERING, healthyAt: 380 },
    status: 1,
    seconds: [300, 380],
    says: /not rolled back, because it is still starting/,
  },
  {
    title: "exits at once in two services that share a volume",
    services: SHARING,
    old: WEB,
    next: CRASHING,
    status: 1,
    runs: BOTH_OLD,
    seconds: [0, 30],
  },
  {
    title: "exits after 8 s in two services that share a volume",
    services: SHARING,
    old: WEB,
    next: { ...WEB, exitsAt: 8 },
    status: 1,
    runs: BOTH_OLD,
  },
  {
    title: "exits in one service, and idles in another on the same volume",
    services: SHARING.replace("worker: {image: $image", 'worker: {image: "$image_idle"'),
    others: { old_idle: {}, new_idle: {} },
    old: WEB,
    next: { ...WEB, exitsAt: 5 },
    status: 1,
    runs: { web: "old", worker: "old_idle" },
  },
  {
    title: "exits in one service, while another converts their volume",
    services: SHARING.replace("worker: {image: $image", 'worker: {image: "$image_idle"'),
    others: { old_idle: {}, new_idle: { writesAt: 1 } },
    old: WEB,
    next: { ...WEB, exitsAt: 5 },
    status: 1,
    runs: { worker: "new_idle" },
    says: /may have converted the data/,
  },
];
