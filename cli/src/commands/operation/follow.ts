import type { VolumeOperation } from "@creel/shared/api/cluster-volumes";
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { follow, OUTAGE_MS, polled } from "../../live/follow.ts";
import { type JsonOptions, printReport } from "../../output/report.ts";
import { StatusLines } from "../../output/status-lines.ts";

/** Options of commands that start operations. */
export interface FollowOptions extends JsonOptions {
  detach?: boolean;
}

/** Adds the option not to wait. */
export function followOptions(command: Command): Command {
  return command.option("-d, --detach", "print the operation numbers without waiting");
}

/** What an operation is about. */
export function subjectOf({ Kind, Volumes }: VolumeOperation): string {
  return Volumes.join(", ") || (Kind === "prune" ? "old backups" : "cluster state");
}

/** Shows the progress of operations until they have ended. If one fails, the exit status is 1. */
export async function followOperations(
  context: Context,
  operations: VolumeOperation[],
  o: FollowOptions = {},
): Promise<void> {
  if (o.detach) return printReport(context, o, operations, [operations.map(({ ID }) => ID).join("\n")]);
  const ended: VolumeOperation[] = [];
  const print = o.json ? context.warn : context.print;
  const bySubject = Map.groupBy(operations, subjectOf);
  for (const started of operations) {
    const { ID: id, From } = started;
    // each node has its own volume of a global service
    const isAmbiguous = (bySubject.get(subjectOf(started)) ?? []).length > 1;
    const nameOf = (now: VolumeOperation) => `${subjectOf(now)}${isAmbiguous ? ` on ${From}` : ""}`;
    const lines = new StatusLines(false);
    const ask = () => context.client.call("GET /creel/operations/:id", { params: { id } });
    let told = "";
    const operation = await follow(context, {
      afterwards: "the operation continues: see creel operation ls.",
      states: (signal) => polled(ask, { signal, outageMs: OUTAGE_MS, clock: context.client.clock }),
      show(now) {
        if (!now.EndedAt && process.stdout.isTTY && !o.json) lines.show(`${nameOf(now)}: ${now.Message}`, []);
        else if (now.WaitsForMember && now.Message !== told) {
          told = now.Message;
          print(`${nameOf(now)}: ${told}`);
        }
        return Boolean(now.EndedAt);
      },
    });
    const { State } = operation;
    const subject = nameOf(operation);
    const stood =
      operation.StoppedMs > 0
        ? `; its tasks were stopped for ${(operation.StoppedMs / 1000).toFixed(1)} s`
        : "";
    lines.clear();
    if (State === "succeeded") print(`${subject}: ${operation.Message}${stood}`);
    else context.warn(`${subject}: ${operation.Kind} failed: ${operation.Message}`);
    ended.push(operation);
  }
  printReport(context, o, ended, []);
  if (ended.some(({ State }) => State !== "succeeded")) throw new Exit(1);
}
