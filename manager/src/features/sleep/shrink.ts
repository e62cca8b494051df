import { write } from "@creel/shared/kind";
import { SLEEPS, sleepsSoundly } from "@creel/shared/kinds/sleep";
import { floorOf } from "@creel/shared/policy";
import type { Loop } from "../../orchestration/loops/mod.ts";
import { scaledOf, setReplicas } from "../scaling/replicas.ts";

/** Lowers the replicas of sleeping services to the minimum of their rules, so that they wake small. */
export const shrinkSleepers: Loop = (view, _changed, { now }) => ({
  actions: view
    .of(SLEEPS)
    .list()
    .flatMap((sleep) => {
      const scaled = scaledOf(view.service(sleep.id));
      if (!scaled || scaled.replicas <= floorOf(scaled.rule)) return [];
      if (!sleepsSoundly(view, scaled.service)) return [];
      // the sleep is written too, as a later change of the service would end it
      return [
        setReplicas(scaled, floorOf(scaled.rule), { cause: "sleep" }, now),
        write([SLEEPS.put(sleep, sleep.meta.version)]),
      ];
    }),
});
