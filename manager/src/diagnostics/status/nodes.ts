import { loopFailureText, type Millis, maxOf } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { Subject, Tally } from "@creel/shared/api/status";
import { isTooOld } from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { LEASES } from "@creel/shared/kinds/failover";
import { hostnameOf } from "@creel/shared/node-name";
import { placeText } from "@creel/shared/places";
import { nodeTooOldError } from "../../cluster/membership/feature-level.ts";
import { unmanagedTasks } from "../../orchestration/loops/lost-tasks.ts";
import { diskProblems } from "../../state/locations/places.ts";
import {
  hasLeft,
  isDown,
  isDrained,
  isReady,
  isRebooting,
  isUnreported,
  type StoreView,
} from "../../state/store/mod.ts";
import { nodeName } from "../causes/format.ts";
import { causeLines, type DetectedProblem, type DiagnosticContext } from "../causes/problem.ts";
import { fullDiskText, whyNode } from "../why/node.ts";
import { clusterName } from "./cluster-name.ts";

/** Nodes that fail together are detected within this time, and share one alert. */
const ALERT_DELAY_MS = 5_000;
/** A node that shuts down hands over its tasks within this time. Older moves belong to an earlier outage. */
const HANDOVER_MS = 60_000;
/** For a manager that is unreachable in Raft although its node is not down: it may be restarting. */
const MANAGER_ALERT_DELAY_MS = 60_000;

/** A disk that is mounted a little after the boot raises no alert. */
const LATE_DISK_MS = 30_000;

/** A manager's local view of the Raft group. */
export interface RaftHealth {
  /** The node id of this manager. */
  selfId: string;
  /** The leader's node id; empty while there is none. */
  leaderId: string;
  /** When the last leader was lost. */
  leaderlessSince: Millis;
  isReachable(nodeId: string): boolean;
  /** The managers that are slow. */
  stalls?: { nodeId: string; diskMs: number; cpuMs: number }[];
}

export function nodeDownId(nodeId: string): string {
  return `node/${nodeId}`;
}

export function nodeSubject(node: Node): Subject {
  return { Kind: "node", ID: node.id, Name: hostnameOf(node) };
}

export function clusterSubject(view: StoreView): Subject {
  return { Kind: "cluster", ID: view.cluster().id, Name: clusterName(view) };
}

/** Nodes that are down or too old, or whose disks are full or have failed. One that has left, or was drained, may be switched off. */
export function detectNodeProblems(context: DiagnosticContext): DetectedProblem[] {
  const { view, now } = context;
  return view.nodes().flatMap((node): DetectedProblem[] => {
    const isSwitchedOff = isDrained(node) && !isReady(node) && unmanagedTasks(view, node.id).length === 0;
    if (hasLeft(node) || isSwitchedOff) return [];
    const Subject = nodeSubject(node);
    const problems: DetectedProblem[] = [];
    if (isTooOld(node, view)) {
      problems.push({
        // the problems of its tasks name this id as their cause
        ID: nodeDownId(node.id),
        Kind: "node-too-old",
        Severity: "critical",
        Subject,
        Summary: `${Subject.Name} runs a release of Creel that is too old`,
        since: node.status?.since || now,
        alertDelay: ALERT_DELAY_MS,
        causes: () => [
          nodeTooOldError(Subject.Name, view).message,
          "until then it counts as down, although its containers may keep running",
        ],
      });
    } else if (!isReady(node)) {
      const state = isDown(node)
        ? "is down"
        : isUnreported(node)
          ? "has not reported yet"
          : "has not connected yet";
      const isExpected = isRebooting(node, now);
      problems.push({
        ID: nodeDownId(node.id),
        Kind: "node-down",
        Severity: isDown(node) && !isExpected ? "critical" : "pending",
        Subject,
        Summary: `${Subject.Name} ${isExpected ? "has shut down" : state}`,
        since: node.status?.since || (node.meta?.createdAt ?? now),
        alertDelay: ALERT_DELAY_MS,
        causes() {
          const why = whyNode(context, node);
          // limited separately, so that many moved tasks cannot crowd out the cause
          return [
            ...causeLines(why, ({ code }) => code === "node-state" || code === "half-there").reverse(),
            ...causeLines(
              why,
              ({ code, at }) => code === "moved" && at >= (node.status?.since ?? 0) - HANDOVER_MS,
            ).reverse(),
          ];
        },
      });
    }
    return [...problems, ...detectDiskProblems(view, node)];
  });
}

function detectDiskProblems(view: StoreView, node: Node): DetectedProblem[] {
  const { failed, full } = diskProblems(view, node);
  const name = hostnameOf(node);
  const common = { Subject: nodeSubject(node), ...(isDown(node) && { CausedBy: nodeDownId(node.id) }) };
  return [
    ...failed.map(
      (place): DetectedProblem => ({
        ...common,
        ID: `disk-failed/${node.id}/${place.name}`,
        Kind: "disk-failed",
        Severity: "critical",
        Summary: `${place.name || "the data root"} is unavailable on ${name}`,
        since: place.since,
        alertDelay: place.condition === "missing" ? LATE_DISK_MS : 0,
        causes: () => [placeText(place, name)],
      }),
    ),
    ...full.map(
      (disk): DetectedProblem => ({
        ...common,
        ID: `disk/${node.id}${disk === node.description?.fullDisk ? "" : disk.path}`,
        Kind: "disk-full",
        Severity: disk.percent >= 98 ? "critical" : "warning",
        Summary: `the disk of ${name} is nearly full`,
        since: disk.since,
        alertDelay: 0,
        causes: () => [fullDiskText(disk)],
      }),
    ),
  ];
}

export function tally(Well: number, Total: number, Unknown: number): Tally {
  return { Well, Total, ...(Unknown > 0 && { Unknown }) };
}

/** Counts all managers and the reachable ones. */
export function managerTally(view: StoreView, raft: RaftHealth): Tally & { lost: Node[] } {
  const managers = view.nodes().filter((node) => node.manager);
  const missing = managers.filter((node) => !raft.isReachable(node.id));
  const lost = missing.filter((node) => !isUnreported(node));
  return { ...tally(managers.length - missing.length, managers.length, missing.length - lost.length), lost };
}

/** Problems of the managers as a group. */
export function detectManagerProblems(view: StoreView, raft: RaftHealth, now: Millis): DetectedProblem[] {
  const Subject = clusterSubject(view);
  const problems = view.cluster().failingLoops.map(
    (failure): DetectedProblem => ({
      ID: `loop/${failure.loop}`,
      Kind: "loop-failed",
      Severity: "critical",
      Subject,
      Summary: `the leader's ${failure.loop} loop is failing`,
      since: failure.since,
      alertDelay: 0,
      causes: () => [loopFailureText(failure)],
    }),
  );
  if (raft.leaderId === "") return [noLeaderProblem(view, raft), ...problems];
  const { Well, Total, Unknown = 0, lost } = managerTally(view, raft);
  if (lost.length === 0 || Well + Unknown > quorumOf(Total)) return problems;
  const down = lost.filter(isDown);
  const [only] = lost;
  const names = lost.map(hostnameOf).join(", ");
  problems.push({
    ID: "quorum",
    Kind: "quorum-at-risk",
    Severity: "warning",
    Subject,
    Summary: "the cluster loses quorum if one more manager fails",
    silencedWith: lost.map(hostnameOf),
    ...(only && lost.length === 1 && { CausedBy: nodeDownId(only.id) }),
    since: down.length > 0 ? maxOf(down.map(({ status }) => status?.since ?? 0)) : now,
    alertDelay: down.length === lost.length ? ALERT_DELAY_MS : MANAGER_ALERT_DELAY_MS,
    causes: () => [
      `${Well} of ${Total} managers are reachable, and the quorum is ${quorumOf(Total)}; missing: ${names}`,
    ],
  });
  return problems;
}

export function noLeaderProblem(
  view: StoreView,
  { selfId, leaderlessSince, stalls = [] }: RaftHealth,
): DetectedProblem {
  const total = view.nodes().filter((node) => node.manager).length;
  return {
    ID: "no-leader",
    Kind: "no-leader",
    Severity: "critical",
    Subject: clusterSubject(view),
    Summary: `the cluster has no leader, according to ${nodeName(view, selfId)}`,
    since: leaderlessSince,
    alertDelay: 0,
    causes: () => [
      `${quorumOf(total)} of its ${plural(total, "manager")} must run and reach each other`,
      "tasks keep running, but none is replaced and nothing can be changed",
      ...view
        .list(LEASES)
        .map(
          ({ volumes }) =>
            `exception: the tasks that write to ${volumes.join(", ")} stop, because their failover lease expires`,
        ),
      ...stalls
        .filter(({ diskMs, cpuMs }) => diskMs + cpuMs >= 1_000)
        .map(
          ({ nodeId, diskMs, cpuMs }) =>
            `elections take longer, since ${nodeName(view, nodeId)} waits ${Math.max(diskMs, cpuMs)} ms for its ${diskMs >= cpuMs ? "disk" : "CPU"}`,
        ),
    ],
  };
}

function quorumOf(managers: number): number {
  return Math.floor(managers / 2) + 1;
}
