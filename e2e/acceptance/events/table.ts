// The table of all events that can happen to an application. A new feature adds a row.

import { randomFrom } from "../../src/random.ts";
import type { Application } from "../application.ts";
import type { Disruption } from "../invariants.ts";
import type { World } from "../world.ts";
import { besideControl, TRIALS } from "./control.ts";
import {
  backUp,
  backUpAndRestore,
  drain,
  moveVolume,
  pruneLeftVolume,
  replicatedUploads,
  stopDatabase,
  unreachableRepository,
} from "./data.ts";
import {
  lateAddresses,
  lateDataDisk,
  lateDataRoot,
  powerCutAfterUp,
  readOnlyDisk,
  vpnStopsFirst,
} from "./disks.ts";
import { preview, staging } from "./environments.ts";
import { loseEachNode } from "./failover.ts";
import { hungryBuild } from "./memory.ts";
import {
  crash,
  leaderOf,
  loseCluster,
  loseNode,
  reboot,
  rebootDuringRelease,
  rebootStatelessNodes,
  removeLostNode,
  slowDisks,
  upgrade,
} from "./nodes.ts";
import {
  badRelease,
  interruptedRelease,
  manyReleases,
  newerDatabaseImage,
  release,
  releaseDuringJob,
  rollback,
  rotateSecret,
} from "./releases.ts";
import { ROLLBACKS, rollBackBeside } from "./rollbacks.ts";
import {
  createWithWrongPort,
  killServer,
  openMetricsFirst,
  restartSlowServer,
  turnDebuggerOff,
  update,
  updateToLocalhost,
} from "./services.ts";
import { pushTwice } from "./workflows.ts";

export interface Event {
  name: string;
  run(world: World): Promise<void>;
  /** The errors that the manual allows visitors to see. Default: none. */
  disruption?: Disruption;
  /** The event breaks something, so `status` and alerts may report problems. A disruption implies this. */
  breaks?: boolean;
  /** The kinds of problems that count as false alarms even then. */
  neverReports?: string[];
  /** A `background` event may be drawn together with a `foreground` one. */
  overlap?: "foreground" | "background";
  /** How often it is drawn, relative to the others. Default: 1. */
  weight?: number;
  /** False if the application or the cluster lacks what it needs. */
  applies?: boolean;
}

/** Events that run at the same time. */
export type Step = Event[];

const STOPPED: Disruption = {
  reason: "services stop while their volumes are exchanged (docs/data/backups.md, docs/data/volumes.md)",
};
const NODE_DOWN: Disruption = {
  reason: "requests are lost with a node, and a database waits for its node (docs/cluster/node-failure.md)",
};

const WITHOUT_STACK: Event[] = [
  { name: "release", run: update, weight: 2 },
  { name: "release:metrics-first", run: openMetricsFirst, weight: 0.5 },
  { name: "release:debugger-off", run: turnDebuggerOff, weight: 0.5 },
  { name: "restart:slow", run: restartSlowServer, weight: 0.5 },
  { name: "bad-release:localhost", run: updateToLocalhost, breaks: true },
  { name: "wrong-target-port", run: createWithWrongPort, breaks: true },
  {
    name: "server-dies",
    run: killServer,
    disruption: {
      reason: "it gets connections for up to 2 s (docs/reference/service-lifecycle.md)",
      only: /ECONNREFUSED|ECONNRESET|hang up/,
    },
  },
  { name: "reboot", run: reboot, disruption: NODE_DOWN },
  { name: "crash", run: crash, disruption: NODE_DOWN },
  { name: "upgrade", run: upgrade, breaks: true, weight: 0 },
];

/** Servers have no memory controller and no loop devices, and systemd configures their addresses. */
const NOT_ON_SERVERS = [
  "hungry-build",
  "late-data-disk",
  "late-data-root",
  "late-address",
  "power-cut-after-up",
];

export function eventsFor(app: Application, nodes: number, onServers = false): Event[] {
  if (app.withoutStack) return WITHOUT_STACK;
  const several = nodes > 1;
  const table: Event[] = [
    { name: "release", run: release, overlap: "foreground", weight: 4 },
    { name: "ci-release", run: (world) => release(world, true), overlap: "foreground", weight: 2 },
    { name: "github-pushes", run: (world) => pushTwice(world, "github"), weight: 0.25 },
    { name: "gitlab-pushes", run: (world) => pushTwice(world, "gitlab"), weight: 0.25 },
    ...badReleases(app),
    { name: "rollback", run: rollback, overlap: "foreground" },
    ...Object.entries(ROLLBACKS).map(([name, scenario]) => ({
      name: `rollback:${name}`,
      run: (world: World) => rollBackBeside(world, name, scenario),
      // a failed deployment is a problem in the status
      breaks: true,
      weight: 0.2,
    })),
    { name: "interrupted-release", run: interruptedRelease, overlap: "foreground" },
    { name: "release-during-job", run: releaseDuringJob, weight: 0.2, applies: app.startJob !== undefined },
    { name: "newer-database-image", run: newerDatabaseImage, weight: 0.25 },
    { name: "hungry-build", run: hungryBuild, weight: 0.5 },
    { name: "many-releases", run: manyReleases, weight: 0.2 },
    {
      name: "secret",
      run: rotateSecret,
      overlap: "foreground",
      ...(app.secret.loggedOut && {
        disruption: { reason: "the key signs sessions", only: app.secret.loggedOut },
      }),
    },
    { name: "staging", run: staging },
    { name: "preview", run: preview, overlap: "foreground" },
    { name: "ci-preview", run: (world) => preview(world, true) },
    { name: "backup", run: backUp, overlap: "background" },
    { name: "restore", run: backUpAndRestore, disruption: STOPPED },
    { name: "unreachable-repository", run: unreachableRepository, breaks: true, overlap: "background" },
    {
      name: "stop-database",
      run: stopDatabase,
      disruption: { reason: "the operator stops it" },
      weight: 0.5,
      // a site that is scaled to 0 is stopped on purpose, which is not a problem
      applies: !app.databases.some(({ servesSite }) => servesSite),
    },
    {
      name: "prune-left-volume",
      run: pruneLeftVolume,
      disruption: { reason: "the operator stops the database" },
      weight: 0.5,
      applies: !app.databases.some(({ servesSite }) => servesSite),
    },
    { name: "move-volume", run: moveVolume, disruption: STOPPED, applies: several },
    { name: "drain", run: drain, disruption: STOPPED, applies: several },
    { name: "reboot", run: reboot, disruption: NODE_DOWN },
    { name: "reboot-stateless", run: rebootStatelessNodes, breaks: true, applies: several },
    { name: "reboot-during-release", run: rebootDuringRelease, disruption: NODE_DOWN, weight: 0.5 },
    { name: "crash", run: crash, disruption: NODE_DOWN },
    {
      name: "crash-leader",
      run: async (world) => crash(world, await leaderOf(world)),
      disruption: NODE_DOWN,
      applies: several,
    },
    { name: "lose-node", run: loseNode, disruption: NODE_DOWN, applies: several },
    { name: "remove-lost-node", run: removeLostNode, disruption: NODE_DOWN, weight: 0.5, applies: several },
    { name: "replicated-uploads", run: replicatedUploads, weight: 0.2, applies: several },
    ...(["kill", "cut", "freeze"] as const).map((death) => ({
      name: `failover:${death}`,
      run: (world: World) => loseEachNode(world, death),
      disruption: { reason: "a failover takes about a minute (docs/data/failover.md)" },
      weight: 0.1,
      applies: several,
    })),
    ...Object.entries(TRIALS).map(([name, trial]) => ({
      name: `control:${name}`,
      run: (world: World) => besideControl(world, trial),
      disruption: NODE_DOWN,
      // a power cut takes over ten minutes
      weight: name === "power-cut" ? 0 : 0.1,
      applies: several,
    })),
    { name: "lose-cluster", run: loseCluster, disruption: NODE_DOWN, weight: 0.5 },
    ...[
      { name: "read-only-disk", run: readOnlyDisk, applies: several },
      { name: "late-data-disk", run: lateDataDisk, applies: several },
      { name: "late-data-root", run: lateDataRoot },
      { name: "late-address", run: lateAddresses, applies: several },
      { name: "vpn-stops-first", run: vpnStopsFirst, applies: several },
      { name: "power-cut-after-up", run: powerCutAfterUp },
    ].map((event) => ({ ...event, disruption: NODE_DOWN, weight: 0.25 })),
    { name: "slow-disk", run: (world) => slowDisks(world, 200), breaks: true, overlap: "background" },
    { name: "stalled-disk", run: (world) => slowDisks(world, 2500), breaks: true, weight: 0.5 },
    // Only ever the first event: the cluster then starts on the last release.
    {
      name: "upgrade",
      run: upgrade,
      breaks: true,
      neverReports: ["node-down", "node-unreachable"],
      weight: 0,
    },
    {
      name: "upgrade-during-release",
      run: (world) => interruptedRelease(world, /on probation/, () => upgrade(world)),
      breaks: true,
      weight: 0,
    },
  ];
  return table.filter(({ name, applies = true }) => applies && !(onServers && NOT_ON_SERVERS.includes(name)));
}

function badReleases(app: Application): Event[] {
  const all = Object.entries(app.badReleases);
  return all.flatMap(([name, bad]) => {
    const reason =
      bad.disruption ??
      (bad.warning && "the release is only warned of") ??
      (app.stopsFirst && "the old version stops first (docs/deploy/zero-downtime.md)");
    return [false, true].map((ci) => ({
      name: `${ci ? "ci-" : ""}bad-release:${name}`,
      run: (world: World) => badRelease(world, bad, ci),
      breaks: true,
      weight: 2 / all.length,
      ...(reason && { disruption: { reason } }),
    }));
  });
}

/** An endless sequence of random steps, determined by the seed and the table. */
export function* drawSteps(events: Event[], seed: number): Generator<Step> {
  const random = randomFrom(seed);
  const draw = (among: Event[]): Step => {
    const tickets = among.flatMap((event) => Array<Event>(Math.ceil(20 * (event.weight ?? 1))).fill(event));
    return tickets.splice(random(tickets.length), 1);
  };
  const first = ["upgrade", "upgrade-during-release"][random(4)];
  yield* events.filter(({ name }) => name === first).map((event) => [event]);
  for (;;) {
    const step = draw(events);
    const overlaps = step[0]?.overlap === "foreground" && random(3) === 0;
    yield overlaps ? [...step, ...draw(events.filter(({ overlap }) => overlap === "background"))] : step;
  }
}

/** Reads a list such as `release+backup,reboot`. */
export function parseSteps(events: Event[], list: string): Step[] {
  return list.split(",").map((step, index) =>
    step.split("+").map((name) => {
      const event = events.find((each) => each.name === name);
      if (!event)
        throw new Error(
          `no event "${name}" for this application and cluster (some need --app, or --nodes 3): use ${events.map((each) => each.name).join(", ")}`,
        );
      if (name.startsWith("upgrade") && index > 0) throw new Error("upgrade must be the first event");
      return event;
    }),
  );
}

export const stepName = (step: Step): string => step.map(({ name }) => name).join("+");
