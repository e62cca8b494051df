// What the users and their containers see of a cluster. It is all that the oracle knows.
import type { Node } from "@creel/shared/api/nodes";
import type { Service } from "@creel/shared/api/services";
import type { Deployment } from "@creel/shared/api/stacks";
import type { Step } from "./history.ts";
import type { Replica } from "./programs.ts";
import type { Checkout } from "./repository.ts";

export interface ObservedService extends Service {
  running: Replica[];
  /** Those of `running` that listen. */
  serving: Replica[];
}

/** The state between two rounds. */
export interface Observation {
  at: number;
  /** False if an update, deployment or other work was still going on when the wait ended. */
  isSettled: boolean;
  services: Map<string, ObservedService>;
  nodes: Node[];
  /** The IDs, by name. */
  objects: Record<"network" | "secret" | "config", Map<string, string>>;
  /** The newest first. */
  deployments: Deployment[];
  /** The volumes of all machines, with the writes that they hold. */
  volumes: { node: string; name: string; writes: number[] }[];
}

/** A step that has been carried out. */
export interface Outcome extends Step {
  exitCode: number;
  output: string;
  checkout: Checkout;
  /** The digests of the checkout's images in the registry, by tag. */
  digests: Record<string, string>;
}

/** The steps that overlapped in time, until the cluster had settled. */
export interface Round {
  before: Observation;
  /** Without the steps that only change a checkout or the registry, or wait. */
  steps: Outcome[];
  started: Replica[];
  after: Observation;
  /** By volume: the write of the user who has created it. */
  filled: ReadonlyMap<string, number>;
}

/** A check that has failed. */
export interface Violation {
  /** The number of the guarantee and the cause, such as `1-replaced-by-scale`. */
  check: string;
  detail: string;
  /** It counts only if it is still true after the cluster has had time to repair it. */
  isStillTrue?(later: Observation): boolean;
}
