import type { Millis, Why, WhyCause } from "@creel/shared";
import type { Problem, Subject } from "@creel/shared/api/status";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StoreView } from "../../state/store/mod.ts";

/** Per problem. */
const MAX_CAUSES = 4;
const MAX_CAUSE_LENGTH = 500;

/** The internal form of a problem, as returned by a health check. */
export interface DetectedProblem extends Omit<Problem, "Since" | "Causes"> {
  since: Millis;
  /** How long the problem must persist before it triggers an alert. */
  alertDelay: Millis;
  /** Other names, besides the subject's, whose silences suppress the alert. */
  silencedWith?: string[];
  /** Computed on demand, because explaining a problem costs more than detecting it. */
  causes(): string[];
}

/** Hooks by which a feature adds causes to `creel why`. */
export interface CauseSource {
  serviceCauses?(view: StoreView, service: Service): WhyCause[];
  nodeCauses?(view: StoreView, node: Node): WhyCause[];
}

/** The input for detecting problems and their causes. */
export interface DiagnosticContext {
  view: StoreView;
  now: Millis;
  sources: readonly CauseSource[];
}

export function serviceSubject({ id, spec }: Service): Subject {
  return { Kind: "service", ID: id, Name: spec?.name ?? id };
}

export function toProblem({
  since,
  alertDelay: _,
  silencedWith: __,
  causes,
  ...rest
}: DetectedProblem): Problem {
  const Causes = causes().map((text) =>
    text.length > MAX_CAUSE_LENGTH ? `${text.slice(0, MAX_CAUSE_LENGTH).toWellFormed()}…` : text,
  );
  return { ...rest, Causes, Since: new Date(since).toISOString() };
}

/** Formats the first few `relevant` causes as `creel why` prints them. */
export function causeLines({ causes }: Why, relevant: (cause: WhyCause) => boolean = () => true): string[] {
  return causes
    .filter(relevant)
    .slice(0, MAX_CAUSES)
    .map(({ tasks, count, text }) => {
      const more = count > tasks.length ? ` and ${count - tasks.length} more` : "";
      return tasks.length === 0 ? text : `${tasks.join(", ")}${more}: ${text}`;
    });
}
