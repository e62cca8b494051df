import type { Clock, Logger, Millis, Random } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ChangeSet, StoreView } from "../../state/store/mod.ts";

/** What a controller has during one term of leadership. */
export interface ControllerContext {
  /** The newest state. It may change at each `await`. */
  view(): StoreView;
  /** Commits the actions as one entry; throws the error of the first one that is refused. */
  propose(actions: Action[]): Promise<void>;
  /** Asks for another run: for work that goes on between runs, when it ends. */
  wake(): void;
  /** Aborts when this manager no longer leads; `propose` throws from then on. */
  signal: AbortSignal;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/**
 * Work of the leader that waits for the outside world, which a loop may not. Whatever must survive a change of leader is in the
 * store before it is acted on.
 */
export interface Controller {
  /** Whether the changes call for a run. The first run needs none. */
  concerns(changes: ChangeSet): boolean;
  /** Does what is due, and returns the time of the next run if one is needed without changes. Runs never overlap. */
  run(context: ControllerContext): Promise<Millis | undefined>;
}

/** A controller with its name for error messages. */
export interface NamedController {
  readonly name: string;
  readonly controller: Controller;
}
