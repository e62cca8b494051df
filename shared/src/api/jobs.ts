/**
 * The result of a job run. `skipped`: the previous run was still active, or the job is scaled to 0. `missed`: the managers were
 * unavailable at the scheduled time.
 */
export type JobResult = "running" | "succeeded" | "failed" | "timed out" | "replaced" | "skipped" | "missed";

/** One run of a job. Times are RFC 3339. */
export interface JobRun {
  /** The `JobIteration` of its tasks; 0 if it was skipped or missed. */
  Iteration: number;
  /** The scheduled time; absent if a user or a deployment started the run. */
  ScheduledAt?: string;
  StartedAt: string;
  EndedAt?: string;
  Result: JobResult;
  /** The reason for the result; empty while running and on success. */
  Message: string;
}

/** An item of `GET /creel/jobs`, and the response of `GET /creel/jobs/{id}`. */
export interface Job {
  /** The service id. */
  ID: string;
  Name: string;
  /** Empty if the job belongs to no stack. */
  Stack: string;
  /** Empty for a job that runs when it is deployed. */
  Schedule: string;
  TimeZone: string;
  NextRun?: string;
  /** Its schedule is paused. */
  Paused?: boolean;
  /** The most recent runs, newest first. */
  Runs: JobRun[];
}

/** The REST routes of jobs. */
export interface JobApi {
  /** Lists the jobs with their last runs. */
  "GET /creel/jobs": { response: Job[] };
  /** Returns a job with its last runs. */
  "GET /creel/jobs/:id": { response: Job };
  /** Starts a run, unless one is in progress. */
  "POST /creel/jobs/:id/run": { response: { Iteration: number } };
  /** Pauses a job's schedule. A run in progress continues. */
  "POST /creel/jobs/:id/pause": { status: 204 };
  /** Resumes a job's schedule. Runs missed during the pause are skipped. */
  "POST /creel/jobs/:id/resume": { status: 204 };
}
