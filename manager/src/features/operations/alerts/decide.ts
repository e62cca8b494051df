import { append, type Millis, minOf } from "@creel/shared";
import type { AlertProblem, AlertRecord } from "@creel/shared/gen/cluster/v1/alerts.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { ALERT_SILENCES, ALERTS, ALL_SUBJECTS, toStoredProblem } from "@creel/shared/kinds/alerts";
import { type DetectedProblem, toProblem } from "../../../diagnostics/causes/problem.ts";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

/** Alerts that are due within this window of each other are sent in one message. */
const BATCH_WINDOW_MS = 5_000;
/** An alert resolves once its problem has been absent for this long. Each recurrence quadruples the delay, to damp flapping. */
const RESOLVE_DELAY_MS = 10_000;
const MAX_RESOLVE_DELAY_MS = 30 * 60_000;
/** A problem counts as a recurrence if its previous alert resolved within this window. */
const RECURRENCE_WINDOW_MS = 60 * 60_000;
/** Per message; the remaining alerts follow in the next message. */
const MAX_ALERTS = 50;
const MAX_CONSEQUENCES = 10;
/** The number of consequences that are listed with their own causes, which include advice. */
const MAX_EXPLAINED = 3;

/** The alerts that begin and end now, and the writes that record it. */
export interface Decision {
  begun: AlertProblem[];
  ended: AlertProblem[];
  writes: ObjectWrite[];
  /** When the next alert is due to begin or end, if nothing changes. */
  dueAt: Millis;
}

export function isSilenced(
  view: StoreView,
  { Subject, silencedWith = [] }: DetectedProblem,
  now: Millis,
): boolean {
  const silences = view.of(ALERT_SILENCES);
  return [ALL_SUBJECTS, Subject.Name, ...silencedWith].some((name) => (silences.get(name)?.until ?? 0) > now);
}

/** Previews never alert, because branches are expected to break. */
function isAboutPreview(view: StoreView, { Subject: { Kind, ID } }: DetectedProblem): boolean {
  return isPreview(view, Kind === "stack" ? ID : stackOf(view.service(ID)));
}

/** Decides when alerts begin and end. The delays are tracked only in memory, so they restart under a new leader. */
export class Decider {
  /** When each alert is due to begin or end, by problem id. */
  #beginAt = new Map<string, Millis>();
  #endAt = new Map<string, Millis>();

  decide(view: StoreView, problems: DetectedProblem[], now: Millis): Decision {
    const records = view.of(ALERTS);
    // a pending problem or a consequence begins no alert, but keeps one from ending
    const present = new Set(problems.map(({ ID }) => ID));
    const beginning = problems.filter(
      (detected) =>
        detected.Severity !== "pending" &&
        !detected.CausedBy &&
        !isAboutPreview(view, detected) &&
        needsNewAlert(detected, records.get(detected.ID)) &&
        !isSilenced(view, detected, now),
    );
    const ending = records.list().filter(({ id, endedAt }) => endedAt === 0 && !present.has(id));
    this.#beginAt = new Map(
      beginning.map(({ ID, alertDelay }) => [
        ID,
        Math.min(this.#beginAt.get(ID) ?? Infinity, now + alertDelay),
      ]),
    );
    this.#endAt = new Map(
      ending.map((each) => [each.id, this.#endAt.get(each.id) ?? now + resolveDelay(each)]),
    );
    const dueAt = minOf([...this.#beginAt.values(), ...this.#endAt.values()]);
    const isDue = (at: Millis | undefined) => dueAt <= now && at! <= now + BATCH_WINDOW_MS;
    const begun = beginning.filter(({ ID }) => isDue(this.#beginAt.get(ID))).slice(0, MAX_ALERTS);
    const ended = ending.filter(({ id }) => isDue(this.#endAt.get(id))).slice(0, MAX_ALERTS);
    const isOld = ({ endedAt }: AlertRecord) => endedAt !== 0 && now - endedAt >= RECURRENCE_WINDOW_MS;
    const expired = records.list().filter((each) => isOld(each) && !present.has(each.id));
    const begin = (detected: DetectedProblem) => {
      // deployers can read the record, and may not see the causes in other stacks
      const problem = withConsequences(detected, problems, 0);
      const before = records.get(problem.id);
      const returns = before && !isOld(before) ? before.returns + 1 : 0;
      return ALERTS.put({ id: problem.id, meta: undefined, problem, endedAt: 0, returns });
    };
    const writes = [
      ...begun.map(begin),
      ...ended.map((record) => ALERTS.put({ ...record, endedAt: now })),
      ...expired.map(({ id }) => ALERTS.remove(id)),
    ];
    const notified = begun.map((detected) => withConsequences(detected, problems, MAX_EXPLAINED));
    return { begun: notified, ended: ended.map(({ problem }) => problem), writes, dueAt };
  }
}

/** True if the problem has no active alert, or has escalated: a partly reachable node gets a second alert when it goes down. */
function needsNewAlert({ Kind }: DetectedProblem, record: AlertRecord | undefined): boolean {
  return record?.endedAt !== 0 || (Kind === "node-down" && record.problem.kind !== Kind);
}

function resolveDelay({ returns }: AlertRecord): Millis {
  return Math.min(RESOLVE_DELAY_MS * 4 ** returns, MAX_RESOLVE_DELAY_MS);
}

function withConsequences(
  detected: DetectedProblem,
  all: DetectedProblem[],
  explained: number,
): AlertProblem {
  const problem = toProblem(detected);
  const consequences = all.filter(
    ({ CausedBy, Severity }) => CausedBy === detected.ID && Severity !== "pending",
  );
  const lines = consequences.slice(0, MAX_CONSEQUENCES).flatMap((each, i) => {
    const causes = i < explained ? toProblem(each).Causes : [];
    const further = causes.filter((cause) => !problem.Causes.includes(cause));
    return [`affected: ${each.Summary}`, ...further.map((cause) => `  ${cause}`)];
  });
  if (consequences.length > MAX_CONSEQUENCES)
    lines.push(`affected: ${consequences.length - MAX_CONSEQUENCES} more`);
  append(problem.Causes, lines);
  return toStoredProblem(problem);
}
