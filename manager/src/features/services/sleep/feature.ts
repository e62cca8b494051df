import { SLEEPS } from "@creel/shared/kinds/sleep";
import { ProxyActivity } from "../../../diagnostics/proxies/activity.ts";
import type { ManagerFeature } from "../../../feature.ts";
import { DemandWatch } from "./demand-watch.ts";
import { IdleWatch } from "./idle-watch.ts";
import { expireLeases, wakeService } from "./leases.ts";
import { sleeps } from "./loop.ts";
import { shrinkSleepers } from "./shrink.ts";
import { checkSleep } from "./sleepers.ts";
import { assessSleeper, sleepCauses } from "./why.ts";

/** Scale to zero: idle services sleep until a request arrives. */
export const sleep = {
  requests: { wakeService: { propose: wakeService } },
  checkService: (spec, _existing, { view }) => checkSleep(spec, view),
  loops: (options) => [
    { name: "sleeping replicas", run: shrinkSleepers },
    { name: "sleeps", run: sleeps(options) },
    ...(options.isDryRun ? [] : [{ name: "wake leases", run: expireLeases() }]),
  ],
  controllers: () => ({
    "idle services": new IdleWatch(new ProxyActivity()),
    wakes: new DemandWatch(),
  }),
  serviceCauses: sleepCauses,
  assess: assessSleeper,
  storedTimes: [{ kind: SLEEPS, events: ["since"], deadlines: ["retryAt"] }],
} satisfies ManagerFeature;
