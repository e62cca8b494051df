import type { Clock, Logger, Millis, Random } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { NodeConnector } from "@creel/shared/tls";
import type { ChangeSet, StoreView } from "../../state/store/mod.ts";

/** A controller's context for one leadership term. */
export interface ControllerContext {
  /** The newest state. It may change at each `await`. */
  view(): StoreView;
  /** Commits the actions as one entry; throws the error of the first one that is refused. */
  propose(actions: Action[]): Promise<void>;
  /** Requests another run, for example when background work finishes. */
  wake(): void;
  /** Aborts when this manager no longer leads; `propose` throws from then on. */
  signal: AbortSignal;
  peers: NodeConnector;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/**
 * Leader work that waits for I/O, which a loop may not do. State that must survive a leader change has to be stored before it
 * is acted on.
 */
export interface Controller {
  /** Whether the changes should trigger a run. The first run is unconditional. */
  concerns(changes: ChangeSet): boolean;
  /** Performs the pending work, and returns when to run again if nothing changes. Runs never overlap. */
  run(context: ControllerContext): Promise<Millis | undefined>;
}

/** A controller with its name for error messages. */
export interface NamedController {
  readonly name: string;
  readonly controller: Controller;
}
