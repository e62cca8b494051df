// Says on every page how current its state is.
import { cluster, isLive, isOverdue, lost, unconfirmed } from "../cluster.ts";
import { moment } from "../format.ts";
import { Icon } from "./icon.tsx";

/** Why the state is not live: a word, a title and the details. Undefined if it is, or while the page first connects. */
function staleness(): [word: string, title: string, details: string] | undefined {
  if (lost) return ["Offline", "Connection lost.", `${lost.message}. Reconnecting…`];
  if (isOverdue() && (cluster.status || unconfirmed)) return ["Waiting", "Waiting for the cluster…", ""];
  if (!unconfirmed) return undefined;
  const { Manager, Responding, Silent, isWithheld } = unconfirmed;
  const details = [
    `Responding: ${[Manager, ...Responding].join(", ")}.`,
    Silent.length > 0 && `Not responding: ${Silent.join(", ")}.`,
    isWithheld && "Logins cannot be checked, so no pages or logs are loaded.",
  ];
  return ["No leader", `${Manager} cannot reach a leader.`, details.filter(Boolean).join(" ")];
}

export function FreshnessBanner() {
  const [, title, details] = staleness() ?? [];
  if (!title || lost?.status === 401) return null;
  const { status, now } = cluster;
  const asOf = status?.Unconfirmed ? Date.parse(status.Unconfirmed.AsOf) : now;
  return (
    <p class="lost">
      <Icon name="problem" />
      <span>
        <strong>{title}</strong> {details} {status && `Showing the cluster as of ${moment(asOf)}.`}
      </span>
    </p>
  );
}

export function FreshnessBadge() {
  const [word] = staleness() ?? [];
  const [tone, text] = word ? ["bad", word] : isLive() ? ["good", "Live"] : ["idle", "Connecting"];
  return <span class={`state ${tone}`}>{text}</span>;
}
