import { maybe, type Static, Type } from "./schema.ts";

/** The query parameter of the link that reaches a canary. Its value is the canary's secret. */
export const CANARY_PARAMETER = "creel-canary";

/** A share of the visitors, in percent. */
export const PercentSchema = Type.Number({ minimum: 0, maximum: 100 });

/** The body of POST /creel/stacks/{name}/promote. */
export const PromoteSchema = Type.Object({
  /** The canary's new share, higher or lower; absent: completes the deployment. */
  Percent: maybe(PercentSchema),
  /** The request is rejected unless the canary is this deployment. */
  Number: maybe(Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER })),
  /** The author, used if the connection does not identify a user. */
  Author: maybe(Type.String({ maxLength: 200 })),
});
/** A request to promote a canary. */
export type PromoteBody = Static<typeof PromoteSchema>;

/** One version's requests in the last ten minutes. */
export interface VersionFigures {
  Requests: number;
  /** Those with a 5xx response, or none. */
  Errors: number;
  /** The latency in milliseconds; absent without requests. */
  MedianMs?: number;
  P95Ms?: number;
}

/** A service whose new version takes a share of the visitors. */
export interface CanaryService {
  Name: string;
  /** How many replicas the new version needs for its share. */
  Replicas: number;
  /** The figures are absent until the first are measured. After the canary, they are the last ones. */
  Old?: VersionFigures;
  New?: VersionFigures;
  /** When the figures last changed, RFC 3339. */
  MeasuredAt?: string;
}

/** What a canary does with a stack's changed services. */
export interface CanaryOutline {
  /** The share that was asked for. */
  Percent: number;
  Services: CanaryService[];
  /** The services that are changed or removed only after the promotion. `Reason` follows the name: "has no route". */
  Waiting: { Name: string; Reason: string }[];
}

/** The canary of a deployment. Times are RFC 3339. */
export interface Canary extends CanaryOutline {
  /**
   * `starting`: it does not get `Percent` yet, as its first tasks, or those for a higher share, are being started and checked.
   * `holding`: it gets `Percent`, and waits for a user. `promoted`: the deployment goes on, or has ended, like any other. `ended`: it
   * has failed, or was cancelled or replaced, before a promotion. The deployment's state is `running` in the first two.
   */
  State: "starting" | "holding" | "promoted" | "ended";
  /** The share that it gets, or last got; absent until its checks have passed. */
  ServedPercent?: number;
  /** Why the last higher share was given up. `Percent` is then the earlier share again. */
  ShareError?: string;
  /** When it first got its share. */
  Since?: string;
  PromotedAt?: string;
  PromotedBy?: string;
  /** URLs that reach the new version, also at 0%. Only before the promotion or end, and for users who may deploy the stack. */
  Links?: string[];
}

/** A canary that is starting or holding, in the cluster's status. It has no `Links`. */
export interface StackCanary extends Canary {
  Stack: string;
  /** The number of its deployment. */
  Number: number;
}
