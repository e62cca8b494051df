import type { Problem } from "../api/status.ts";
import {
  type AlertProblem,
  AlertReceiver,
  AlertRecord,
  AlertSilence,
  QueuedAlertMessage,
} from "../gen/creel/cluster/v1/alerts.ts";
import { maxOf } from "../util/lists.ts";
import { defineKind, type Kind, type Objects, type Stored } from "./kind.ts";

export const ALERT_RECEIVERS = defineKind("alert-receiver", AlertReceiver);
export const ALERT_SILENCES = defineKind("alert-silence", AlertSilence);
export const ALERTS = defineKind("alert", AlertRecord);
export const ALERT_MESSAGES = defineKind("alert-message", QueuedAlertMessage);

/** The id of the silence that covers all subjects. */
export const ALL_SUBJECTS = "*";

/** The number of the newest message, even if it has been delivered and removed from the queue. */
export function lastMessageNumber(view: { of<T extends Stored>(kind: Kind<T>): Objects<T> }): number {
  const queued = view.of(ALERT_MESSAGES).list();
  const receivers = view.of(ALERT_RECEIVERS).list();
  return maxOf([...queued.map(({ number }) => number), ...receivers.map(({ delivered }) => delivered)], 0);
}

export function toStoredProblem({ Subject, ...problem }: Problem): AlertProblem {
  return {
    id: problem.ID,
    kind: problem.Kind,
    severity: problem.Severity,
    subjectKind: Subject.Kind,
    subjectId: Subject.ID,
    subjectName: Subject.Name,
    summary: problem.Summary,
    causes: problem.Causes,
    since: Date.parse(problem.Since),
  };
}

export function fromStoredProblem(stored: AlertProblem): Problem {
  return {
    ID: stored.id,
    Kind: stored.kind,
    Severity: stored.severity,
    Subject: { Kind: stored.subjectKind, ID: stored.subjectId, Name: stored.subjectName },
    Summary: stored.summary,
    Causes: stored.causes,
    Since: new Date(stored.since).toISOString(),
  } as Problem;
}

/** How long a silence may last. */
export const MAX_SILENCE_DAYS = 90;
