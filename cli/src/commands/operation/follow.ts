import type { VolumeOperation } from "@creel/shared/api/cluster-volumes";
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { follow, polled } from "../../live/follow.ts";
import { type JsonOptions, printReport } from "../../output/report.ts";
import { StatusLines } from "../../output/status-lines.ts";

/** Options of commands that start operations. */
export interface FollowOptions extends JsonOptions {
  detach?: boolean;
}

/** Adds `--detach`. */
export function followOptions(command: Command): Command {
  return command.option("-d, --detach", "print the operation numbers without waiting");
}

/** The name under which an operation is displayed. */
export function subjectOf({ Kind, Volumes }: VolumeOperation): string {
  return Volumes.join(", ") || (Kind === "prune" ? "old backups" : "cluster state");
}

/** Shows the progress of volume operations until they finish. Exits with code 1 if any fails. */
export async function followOperations(
  context: Context,
  operations: VolumeOperation[],
  o: FollowOptions = {},
): Promise<void> {
  if (o.detach) return printReport(context, o, operations, [operations.map(({ ID }) => ID).join("\n")]);
  const finished: VolumeOperation[] = [];
  const print = o.json ? context.warn : context.print;
  const bySubject = Map.groupBy(operations, subjectOf);
  for (const started of operations) {
    const { ID: id, From } = started;
    // A global service has a volume of the same name on each node.
    const isAmbiguous = (bySubject.get(subjectOf(started)) ?? []).length > 1;
    const nameOf = (current: VolumeOperation) => `${subjectOf(current)}${isAmbiguous ? ` on ${From}` : ""}`;
    const lines = new StatusLines(false);
    const fetchOperation = () => context.client.call("GET /creel/operations/:id", { params: { id } });
    let lastMessage = "";
    const operation = await follow(context, {
      interruptMessage: "the operation continues: see creel operation ls.",
      states: (signal) => polled(fetchOperation, { signal, outage: context, clock: context.client.clock }),
      show(current) {
        if (!current.EndedAt && process.stdout.isTTY && !o.json)
          lines.show(`${nameOf(current)}: ${current.Message}`, []);
        else if (current.WaitsForMember && current.Message !== lastMessage) {
          lastMessage = current.Message;
          print(`${nameOf(current)}: ${lastMessage}`);
        }
        return Boolean(current.EndedAt);
      },
    });
    const { State } = operation;
    const subject = nameOf(operation);
    const downtime =
      operation.StoppedMs > 0
        ? `; its tasks were stopped for ${(operation.StoppedMs / 1000).toFixed(1)} s`
        : "";
    lines.clear();
    if (State === "succeeded") print(`${subject}: ${operation.Message}${downtime}`);
    else context.warn(`${subject}: ${operation.Kind} failed: ${operation.Message}`);
    finished.push(operation);
  }
  printReport(context, o, finished, []);
  if (finished.some(({ State }) => State !== "succeeded")) throw new Exit(1);
}
