// The API and the encoded spec carry these facts as labels, which all releases understand. Only this file knows the labels.
import { readLabel } from "../labels/table.ts";

/** Metadata that Creel itself records on a service. */
export interface ServiceFacts {
  /** For a job created by `creel stack run`: the service that it was copied from. */
  readonly runOf?: string | undefined;
  /** For a `pre_start` hook's job: the hook's service. The job reruns when that service's tasks are replaced. */
  readonly preStartOf?: string | undefined;
  /** `creel up` inferred the job mode; the compose file does not set it. */
  readonly isImpliedJob: boolean;
  /** The virtual IP addresses to assign when the service is created. */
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
