import type { Millis, Why, WhyCause } from "@creel/shared";
import type { Problem, Subject } from "@creel/shared/api/status";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StoreView } from "../../state/store/mod.ts";

/** Of one problem. */
const MAX_CAUSES = 4;
const MAX_CAUSE_LENGTH = 500;

/** A problem as a check finds it. */
export interface Finding extends Omit<Problem, "Since" | "Causes"> {
  since: Millis;
  /** How long it has to last before it is worth an alert. */
  alertDelay: Millis;
  /** Besides the subject's name, the names whose silence holds its alert back. */
  silencedWith?: string[];
  /** Computed on demand: explaining takes longer than finding. */
  causes(): string[];
}

/** What a feature adds to `creel why`. */
export interface CauseSource {
  serviceCauses?(view: StoreView, service: Service): WhyCause[];
  nodeCauses?(view: StoreView, node: Node): WhyCause[];
}

/** What causes and problems are found in. */
export interface Facts {
  view: StoreView;
  now: Millis;
  sources: readonly CauseSource[];
}

export function serviceSubject({ id, spec }: Service): Subject {
  return { Kind: "service", ID: id, Name: spec?.name ?? id };
}

export function toProblem({ since, alertDelay: _, silencedWith: __, causes, ...rest }: Finding): Problem {
  const Causes = causes().map((text) =>
    text.length > MAX_CAUSE_LENGTH ? `${text.slice(0, MAX_CAUSE_LENGTH).toWellFormed()}…` : text,
  );
  return { ...rest, Causes, Since: new Date(since).toISOString() };
}

/** The first lines of `creel why`, of the causes that are `relevant`. */
export function causeLines({ causes }: Why, relevant: (cause: WhyCause) => boolean = () => true): string[] {
  return causes
    .filter(relevant)
    .slice(0, MAX_CAUSES)
    .map(({ tasks, count, text }) => {
      const more = count > tasks.length ? ` and ${count - tasks.length} more` : "";
      return tasks.length === 0 ? text : `${tasks.join(", ")}${more}: ${text}`;
    });
}
