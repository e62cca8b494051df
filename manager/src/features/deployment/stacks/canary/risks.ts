import type { Risk } from "@creel/shared/api/status";
import type { Millis } from "@creel/shared/clock";
import { humanDuration } from "@creel/shared/duration";
import { openCanary } from "@creel/shared/kinds/canary";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import type { StoreView } from "../../../../state/store/mod.ts";

const FORGOTTEN_AFTER_MS = 24 * 3_600_000;

/** The canaries that have waited a day for their promotion. A change of the share does not restart that time. */
export function forgottenCanaries(view: StoreView, now: Millis): Risk[] {
  return view.list(DEPLOYMENTS).flatMap((deployment): Risk[] => {
    const canary = openCanary(deployment);
    if (!canary?.since || now - canary.since < FORGOTTEN_AFTER_MS) return [];
    const { stack, number } = deployment;
    return [
      {
        Kind: "forgotten-canary",
        Subject: { Kind: "stack", ID: stack, Name: stack },
        Summary: `deployment ${number} of ${stack} has been a canary for ${humanDuration(now - canary.since)}, so two versions share the stack's data`,
        Advice: `complete it with creel stack promote ${stack}, or end it with creel stack rollback ${stack}`,
      },
    ];
  });
}
