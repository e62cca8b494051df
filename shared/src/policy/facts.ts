// The API and the encoded spec carry these facts as labels, which all releases understand. Only this file knows the labels.
import { readLabel } from "../labels/table.ts";

/** What Creel has noted about a service. */
export interface ServiceFacts {
  /** Of a job that `creel stack run` has made: the service that it is a copy of. */
  readonly runOf?: string | undefined;
  /** Of the job of a `pre_start` hook: the hook's service. The job runs again when that one's tasks are replaced. */
  readonly preStartOf?: string | undefined;
  /** `creel up` has made it a job, although its compose file does not give it that mode. */
  readonly isImpliedJob: boolean;
  /** The virtual addresses that a new service gets on their networks. */
  readonly addresses: string[];
  /** Its `container_name`, by which compose files of other stacks refer to it. */
  readonly containerName?: string | undefined;
  /** The project name in `.env`, if its stack has kept a different name. */
  readonly project?: string | undefined;
}

/** Reads the facts from a service's labels. */
export function factsIn(labels: Record<string, string> | null | undefined): ServiceFacts {
  return {
    runOf: readLabel(labels, "creel.run"),
    preStartOf: readLabel(labels, "creel.pre-start"),
    isImpliedJob: Boolean(readLabel(labels, "creel.implied-job")),
    addresses: readLabel(labels, "creel.addresses") ?? [],
    containerName: readLabel(labels, "creel.container-name"),
    project: readLabel(labels, "creel.project"),
  };
}

/** The labels that carry the facts. */
export function labelsFor(facts: Partial<ServiceFacts>): Record<string, string> {
  return {
    ...(facts.runOf && { "creel.run": facts.runOf }),
    ...(facts.isImpliedJob && { "creel.implied-job": "true" }),
    ...(facts.preStartOf && { "creel.pre-start": facts.preStartOf }),
    ...(facts.addresses?.length && { "creel.addresses": facts.addresses.join(",") }),
    ...(facts.containerName && { "creel.container-name": facts.containerName }),
    ...(facts.project && { "creel.project": facts.project }),
  };
}
