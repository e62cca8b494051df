import type { WhyCause } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import { newCause } from "../../causes/format.ts";
import type { StoreView } from "../../store/mod.ts";
import { awaitedBy } from "./phases.ts";
import { sleepersOf, sleeplessText } from "./sleepers.ts";

/** Why a service sleeps, wakes, has failed to, or never sleeps. */
export function sleepCauses(view: StoreView, service: Service): WhyCause[] {
  const sleep = view.of(SLEEPS).get(service.id);
  const sleeper = sleepersOf(view).get(service.id);
  if (!sleep || !sleeper) {
    const text = sleeplessText(view, service);
    return text === undefined ? [] : [newCause("sleep", 0, text)];
  }
  const { phase, since, reason, failure } = sleep;
  if (phase === "due" || phase === "starting") {
    const names = awaitedBy(view, sleeper).map(({ id }) => view.service(id)?.spec.name);
    const waits = phase === "due" && names.length > 0 ? `; it waits for ${names.join(" and ")}` : "";
    return [newCause("sleep", since, `it wakes, as ${reason}${waits}`)];
  }
  if (!failure) return [newCause("sleep", since, `it sleeps, as ${reason}`)];
  const times = failure.attempts > 1 ? ` ${failure.attempts} times in a row` : "";
  const next =
    phase === "failed"
      ? "after a pause, it is tried again when it is needed"
      : "it is tried again when it is needed";
  const until = phase === "failed" ? failure.retryAt : 0;
  return [
    newCause("wake-failed", since, `it has failed to wake${times}: ${failure.text}; ${next}`, { until }),
  ];
}
