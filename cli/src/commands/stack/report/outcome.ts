import type { Deployment, RollbackChoices } from "@creel/shared/api/stacks";
import type { Command } from "commander";
import type { ProgressOptions } from "../../../live/progress-log.ts";
import type { WaitOptions } from "../../service/wait.ts";
import type { StackState } from "./sites.ts";

/** The input of the final report. Each stage fills in its part, so that a failure at any point can be reported. */
export interface Outcome {
  stack?: string | undefined;
  /** The last known state. */
  deployment?: Deployment;
  /** Nothing had to change, and `deployment` is an earlier one. */
  isUnchanged?: boolean;
  /** What a rollback leaves out, as of its request. */
  rollback?: RollbackChoices | undefined;
  /** The services that have a route or a published port. */
  exposed?: string[];
  /** The services to which nothing connects. */
  workers?: string[];
  /** The command has stopped waiting, although the probation has not ended. */
  isOnProbation?: boolean;
  /** A failed task has written to its log. */
  hasLogs?: boolean;
  /** The final state, if a stage has already fetched it. */
  state?: StackState | undefined;
  /** The settings that cannot take effect. */
  ineffective?: string[] | undefined;
  /** The stored variables that no service uses. */
  unusedValues?: string[] | undefined;
  /** The ports that the files publish, but the environment does not. */
  unpublished?: string[] | undefined;
  /** The services in the network of their node. */
  onHostNetwork?: string[];
  /** Only for a preview. */
  expiresAt?: string | undefined;
}

/** The options of a command that follows a deployment. */
export interface ReportOptions extends WaitOptions, ProgressOptions {
  outcome?: Outcome;
  /** The command is `stack deploy`. */
  isLikeDocker?: boolean;
  untilLive?: boolean;
}

/** Adds the options for the output of a deployment. */
export function reportOptions(command: Command): Command {
  return command
    .option(
      "--verbose",
      "print every state change, and where each image comes from; in a dry run, each service's policy",
    )
    .option(
      "--json",
      "print the result as one JSON document, even on failure; progress goes to standard error",
    );
}
