// The standby's node as a process that a test can kill.
import type { StandbyStep } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { prune, receive } from "../../../worker/src/volumes/standby/store.ts";
import { contextOf } from "./nodes.ts";

const context = contextOf(process.argv[2]!, "standby");
process.on("message", async (step: StandbyStep) => {
  await (step.action === "receive" ? receive(context, step) : prune(context, step.copy));
  process.send?.("done");
});
process.send?.("ready");
