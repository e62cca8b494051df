import type { StandbyStep, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { StepContext } from "../environment.ts";
import type { MirrorKeeper } from "../mirror-keeper.ts";
import type { VolumeOffers } from "../offers.ts";
import { prefetch } from "../unpack.ts";
import { compareWithCopy } from "./shrink.ts";
import { capture, captureLast, versionOf, versionOfLast } from "./source.ts";
import { listCopies, measure, prune, receive } from "./store.ts";
import { setAside, unpackStandby } from "./unpack.ts";

/** Runs one step of a standby copy, on either the source or the standby node. */
export async function doStandbyStep(
  context: StepContext,
  keeper: MirrorKeeper,
  offers: VolumeOffers,
  step: StandbyStep,
): Promise<Partial<StepResult> | undefined> {
  switch (step.action) {
    case "capture":
      return {
        captured: await (step.last
          ? captureLast(context, offers, step.copy)
          : capture(context, keeper, offers, step)),
      };
    case "receive":
      return await receive(context, step);
    case "version":
      return { message: await (step.last ? versionOfLast : versionOf)(context, step.copy) };
    case "prune":
      return await prune(context, step.copy);
    case "prefetch":
      return void (await prefetch(context, step.prefetch));
    case "unpack":
      return void (await unpackStandby(context, step));
    case "list":
      return { held: listCopies(context) };
    case "measure":
      return await measure(context, step.copy);
    case "compare":
      return { shrink: await compareWithCopy(context, step) };
    case "set-aside":
      return void (await setAside(context, step.copy));
  }
}
