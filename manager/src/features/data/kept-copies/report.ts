// Kept copies in the REST API and in `creel status`.
import { humanSize } from "@creel/shared/amounts";
import type { KeptCopy as ShownCopy } from "@creel/shared/api/cluster-volumes";
import type { Risk } from "@creel/shared/api/status";
import { timeText } from "@creel/shared/cron";
import type { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { WithMeta } from "@creel/shared/kind";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { shortList } from "../../../diagnostics/causes/placement.ts";
import { type DetectedProblem, serviceSubject } from "../../../diagnostics/causes/problem.ts";
import { isAccepted } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { instancesNamed, servicesMounting } from "../../volume-inventory/instances.ts";
import { formatToSecond } from "../../volume-inventory/times.ts";
import { formatVolumeName } from "../../volume-inventory/volume-instance.ts";
import { isStillKept } from "./discover.ts";
import { expiryOf } from "./rules.ts";

/** Oldest first. A later volume counts once it is known to have files. */
export function keptCopiesIn(view: StoreView): WithMeta<KeptCopy>[] {
  return view
    .list(KEPT_COPIES)
    .filter(({ isObsolete, reason, bytes }) => !isObsolete && (reason !== "later" || bytes >= 0))
    .filter((copy) => isStillKept(view, copy))
    .sort((a, b) => a.time - b.time);
}

export function describeKeptCopy(view: StoreView, copy: WithMeta<KeptCopy>): ShownCopy {
  const { id, name, nodeId, originals, reason, time, bytes } = copy;
  const expiry = expiryOf(copy);
  return {
    ID: id,
    Name: name,
    NodeID: nodeId,
    Node: nodeName(view, nodeId),
    Of: originals,
    Reason: reason,
    Time: timeText(time),
    Size: bytes,
    ...(expiry !== undefined && { Expires: timeText(expiry) }),
  };
}

export function laterVolumeProblems(view: StoreView): DetectedProblem[] {
  return keptCopiesIn(view).flatMap((copy): DetectedProblem | [] => {
    const { id, name, nodeId, reason, meta } = copy;
    if (reason !== "later" || isAccepted(view, copy)) return [];
    const live = instancesNamed(view, name).find(({ services }) => services.length > 0);
    if (!live?.services[0]) return [];
    const host = nodeName(view, nodeId);
    return {
      ID: `later-volume/${id}`,
      Kind: "later-volume",
      Severity: "critical",
      Subject: serviceSubject(live.services[0]),
      Summary: `${host} has a later volume ${name} than the one in use on ${live.hostname}`,
      since: meta.createdAt,
      alertDelay: 0,
      causes: () => [
        "a manager that returns from a snapshot forgets that the data has moved; both volumes are kept",
        `to use the later one, scale ${shortList(live.services.map(({ spec }) => spec.name))} to 0 and run: creel volume adopt ${name} ${host}`,
        `to go on with the one in use: creel volume adopt ${name} ${live.hostname}`,
      ],
    };
  });
}

export function keptCopyRisks(view: StoreView): Risk[] {
  const copies = keptCopiesIn(view);
  const shrinks = copies.flatMap((copy) => (isAccepted(view, copy) ? [] : shrinkRisk(view, copy)));
  if (copies.length <= shrinks.length) return shrinks;
  const size = humanSize(copies.reduce((sum, { bytes }) => sum + Math.max(0, bytes), 0));
  const names = [...new Set(copies.flatMap(({ originals }) => originals))];
  const count = copies.length === 1 ? "a former copy" : `${copies.length} former copies`;
  return [
    ...shrinks,
    {
      Kind: "kept-copies",
      Subject: { Kind: "backups", ID: "", Name: "backups" },
      Summary: `the nodes keep ${count} of ${shortList(names)} (${size})`,
      Advice: "list them, and remove those that you no longer need: creel volume kept",
    },
  ];
}

function shrinkRisk(view: StoreView, { id, shrink, time }: KeptCopy): Risk[] {
  const [service] = shrink ? servicesMounting(view, shrink.name) : [];
  if (!shrink || !service) return [];
  const event = shrink.startedEmpty ? "was empty when its service started" : "has lost most of its data";
  return [
    {
      Kind: "data-shrunk",
      Subject: serviceSubject(service),
      Summary: `${formatVolumeName(shrink.name)} ${event}; its standby copy of ${formatToSecond(time)} (${humanSize(shrink.bytes)}) is kept`,
      Advice: `to get that back: creel backup restore ${shrink.name} --snapshot ${id}; if it is intended: creel volume kept --remove ${id}`,
    },
  ];
}
