import { endedByItself } from "../../../orchestration/loops/restart-policy.ts";
import { sleepsEndedBy } from "../../../state/feature-state/mod.ts";
import { isDue, type Round } from "../round.ts";

/** The deployment may be the remedy for a service that does not wake. */
const MAX_WAIT_MS = 30_000;

/** Waits for the sleeping services that the deployment concerns, so that it has their old versions to compare with and to go back to. */
export function awaitWakes(round: Round): boolean {
  const { view, deployment } = round;
  if (deployment.state !== "preparing" || deployment.immediate) return true;
  const isAwaited = sleepsEndedBy(view, deployment).some(({ id, phase, failure }) => {
    if (phase !== "due" && phase !== "starting") return true;
    return !failure && !view.recordsOfService(id).some(endedByItself);
  });
  return !isAwaited || isDue(round, deployment.startedAt + MAX_WAIT_MS);
}
