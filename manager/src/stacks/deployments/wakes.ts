import { endedByItself } from "../../loops/restart-policy.ts";
import { sleepsEndedBy } from "../../store/mod.ts";
import type { Round } from "../round.ts";

/** The deployment may be the remedy for a service that does not wake. */
const MAX_WAIT_MS = 30_000;

/** Waits for the sleeping services that the deployment concerns, so that it has their old versions to compare with and to go back to. */
export function awaitWakes(round: Round): boolean {
  const { view, deployment, now } = round;
  const until = deployment.startedAt + MAX_WAIT_MS;
  if (deployment.state !== "preparing" || deployment.immediate || now >= until) return true;
  const isAwaited = sleepsEndedBy(view, deployment).some(({ id, phase, failure }) => {
    if (phase !== "due" && phase !== "starting") return true;
    return !failure && !view.recordsOfService(id).some(endedByItself);
  });
  if (isAwaited) round.wakeAt = Math.min(round.wakeAt, until);
  return !isAwaited;
}
