import { write } from "@creel/shared/kind";
import { isStablyAsleep, SLEEPS } from "@creel/shared/kinds/sleep";
import { minAwakeReplicas } from "@creel/shared/policy";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { scaledOf, setReplicas } from "../scaling/replicas.ts";
import { updateSleep } from "./phases.ts";

/** Scales sleeping services down to their rule's minimum, so that they wake with few replicas. */
export const shrinkSleepers: Loop = (view, _changed, { now }) => ({
  actions: view.list(SLEEPS).flatMap((sleep) => {
    const scaled = scaledOf(view.service(sleep.id));
    if (!scaled || scaled.replicas <= minAwakeReplicas(scaled.rule)) return [];
    if (!isStablyAsleep(view, scaled.service)) return [];
    // Rewrite the sleep record too: a service change newer than the record would wake the service.
    return [
      setReplicas(scaled, minAwakeReplicas(scaled.rule), { cause: "sleep" }, now),
      write([updateSleep(sleep, {})]),
    ];
  }),
});
