import type { VerdictCode, VerdictState } from "../diagnostics/verdict.ts";
import type { Deployment } from "./stacks.ts";

/** Whether a service has converged to its spec, according to the managers. */
export interface ServiceVerdict {
  ID: string;
  Name: string;
  /** `scheduled`: a job that runs at the times of its schedule. */
  Kind: "service" | "job" | "scheduled";
  State: VerdictState;
  /** Why it has not converged. A deployer gets it only for their own services. */
  Cause?: { Code: VerdictCode; Text: string; TaskID?: string | undefined } | undefined;
  /** It has converged, but a task does not listen on one of its ports. */
  Warning?: string | undefined;
  /** The number of replicas; of a job: completions. */
  Desired: number;
  /** The replicas that have a task which is ready, whatever its spec; of a job: those that run. At most `Desired`. */
  Ready: number;
  /** The replicas whose task has done its work. */
  Completed: number;
  /** While its tasks are replaced: in which direction, how many replicas are ready with the spec that they get. */
  Update?: { Rollback: boolean; Ready: number } | undefined;
  /** What `UpdateStatus` of the service says, if the state is `paused` or `rolled-back`. */
  UpdateFailure?: { Rollback: boolean; Message: string } | undefined;
  /** While members are missing: which, and the nodes of the others, which must not be disturbed. */
  MissingMembers?: { Text: string; NodeIDs: string[] } | undefined;
}

/** One line of `GET /creel/verdicts`. It has everything that was asked for, but what does not exist. */
export interface Verdicts {
  Services: ServiceVerdict[];
  Deployment?: Deployment | undefined;
  /** When the waiting began, in milliseconds since 1970 by the manager's clock. Give it as `since` to resume after a lost connection. */
  Since: number;
}

/** Which verdicts are wanted. Without `service` and `stack`: those of all services. */
export interface VerdictQuery {
  /** Ids. */
  service?: string[];
  stack?: string;
  /** The number of one of the stack's deployments, which then is part of each line. */
  deployment?: number;
  /** Waits for a change: a line follows whenever something differs, and at least every five seconds. Without it there is one line. */
  follow?: boolean;
  /** With `follow`: the milliseconds that a service may be without progress. Default: no limit. */
  timeout?: number;
  /** With `follow`: the change is a rollback, so that one is no failure. */
  rollback?: boolean;
  since?: number | undefined;
}

export interface VerdictApi {
  /** Reports whether services have converged, and why not. */
  "GET /creel/verdicts": { query: VerdictQuery; lines: Verdicts };
}
