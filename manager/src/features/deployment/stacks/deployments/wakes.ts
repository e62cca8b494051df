import { exitedOnItsOwn } from "../../../../orchestration/loops/restart-policy.ts";
import { sleepsEndedBy } from "../../../../state/feature-state/mod.ts";
import { isDue, type Round } from "../round.ts";

/** The wait is bounded, since the deployment may be the fix for a service that cannot wake. */
const MAX_WAIT_MS = 30_000;

/** Waits for the affected sleeping services to wake, so that their old versions provide a baseline and a rollback target. */
export function awaitWakes(round: Round): boolean {
  const { view, deployment } = round;
  if (deployment.state !== "preparing" || deployment.immediate) return true;
  const isAwaited = sleepsEndedBy(view, deployment).some(({ id, phase, failure }) => {
    if (phase !== "due" && phase !== "starting") return true;
    return !failure && !view.recordsOfService(id).some(exitedOnItsOwn);
  });
  return !isAwaited || isDue(round, deployment.startedAt + MAX_WAIT_MS);
}
