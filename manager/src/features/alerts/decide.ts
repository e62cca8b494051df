import { append, type Millis, minOf } from "@creel/shared";
import type { AlertProblem, AlertRecord } from "@creel/shared/gen/cluster/v1/alerts.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { ALERT_SILENCES, ALERTS, EVERYTHING, toStoredProblem } from "@creel/shared/kinds/alerts";
import { type Finding, toProblem } from "../../diagnostics/causes/finding.ts";
import { isPreview } from "../../state/feature-state/mod.ts";
import { type StoreView, stackOf } from "../../state/store/mod.ts";

/** What is due within this time after something else goes into the same message. */
const TOGETHER_MS = 5_000;
/** An alert ends when its problem has been gone for so long; four times as long for each time that it has come back. */
const CALM_MS = 10_000;
const MAX_CALM_MS = 30 * 60_000;
/** A problem has come back if its last alert ended within this time. */
const RETURN_MS = 60 * 60_000;
/** Of one message; the others follow in the next. */
const MAX_ALERTS = 50;
const MAX_CONSEQUENCES = 10;
/** So many of them come with their own causes, which say what to do. */
const MAX_EXPLAINED = 3;

/** The alerts that begin and end now, and the writes that record it. */
export interface Decision {
  begun: AlertProblem[];
  ended: AlertProblem[];
  writes: ObjectWrite[];
  /** When the next one is due, if nothing changes. */
  dueAt: Millis;
}

export function isSilenced(view: StoreView, { Subject, silencedWith = [] }: Finding, now: Millis): boolean {
  const silences = view.of(ALERT_SILENCES);
  return [EVERYTHING, Subject.Name, ...silencedWith].some((name) => (silences.get(name)?.until ?? 0) > now);
}

/** A branch may be broken, and nobody is to be called for that. */
function isAboutPreview(view: StoreView, { Subject: { Kind, ID } }: Finding): boolean {
  return isPreview(view, Kind === "stack" ? ID : stackOf(view.service(ID)));
}

/** Decides when alerts begin and end. It remembers only how long it has waited: a new leader waits again. */
export class Decider {
  /** By the ids of problems: when the next message about it is due. */
  #beginAt = new Map<string, Millis>();
  #endAt = new Map<string, Millis>();

  decide(view: StoreView, findings: Finding[], now: Millis): Decision {
    const records = view.of(ALERTS);
    // a pending problem or a consequence begins no alert, but keeps one from ending
    const present = new Set(findings.map(({ ID }) => ID));
    const beginning = findings.filter(
      (finding) =>
        finding.Severity !== "pending" &&
        !finding.CausedBy &&
        !isAboutPreview(view, finding) &&
        isNews(finding, records.get(finding.ID)) &&
        !isSilenced(view, finding, now),
    );
    const ending = records.list().filter(({ id, endedAt }) => endedAt === 0 && !present.has(id));
    this.#beginAt = new Map(
      beginning.map(({ ID, alertDelay }) => [
        ID,
        Math.min(this.#beginAt.get(ID) ?? Infinity, now + alertDelay),
      ]),
    );
    this.#endAt = new Map(ending.map((each) => [each.id, this.#endAt.get(each.id) ?? now + calmOf(each)]));
    const dueAt = minOf([...this.#beginAt.values(), ...this.#endAt.values()]);
    const isDue = (at: Millis | undefined) => dueAt <= now && at! <= now + TOGETHER_MS;
    const begun = beginning.filter(({ ID }) => isDue(this.#beginAt.get(ID))).slice(0, MAX_ALERTS);
    const ended = ending.filter(({ id }) => isDue(this.#endAt.get(id))).slice(0, MAX_ALERTS);
    const isOld = ({ endedAt }: AlertRecord) => endedAt !== 0 && now - endedAt >= RETURN_MS;
    const forgotten = records.list().filter((each) => isOld(each) && !present.has(each.id));
    const begin = (finding: Finding) => {
      // deployers can read the record, and may not see the causes in other stacks
      const problem = withConsequences(finding, findings, 0);
      const before = records.get(problem.id);
      const returns = before && !isOld(before) ? before.returns + 1 : 0;
      return ALERTS.put({ id: problem.id, meta: undefined, problem, endedAt: 0, returns });
    };
    const writes = [
      ...begun.map(begin),
      ...ended.map((record) => ALERTS.put({ ...record, endedAt: now })),
      ...forgotten.map(({ id }) => ALERTS.remove(id)),
    ];
    const told = begun.map((finding) => withConsequences(finding, findings, MAX_EXPLAINED));
    return { begun: told, ended: ended.map(({ problem }) => problem), writes, dueAt };
  }
}

/** A node that was only partly reachable gets a second alert when it dies. */
function isNews({ Kind }: Finding, record: AlertRecord | undefined): boolean {
  return record?.endedAt !== 0 || (Kind === "node-down" && record.problem.kind !== Kind);
}

function calmOf({ returns }: AlertRecord): Millis {
  return Math.min(CALM_MS * 4 ** returns, MAX_CALM_MS);
}

function withConsequences(finding: Finding, all: Finding[], explained: number): AlertProblem {
  const problem = toProblem(finding);
  const consequences = all.filter(
    ({ CausedBy, Severity }) => CausedBy === finding.ID && Severity !== "pending",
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
