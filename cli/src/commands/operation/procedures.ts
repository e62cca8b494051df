// Follows the removals, drains and retirements that the leader runs.
import type { Procedure } from "@creel/shared/api/procedures";
import { invalid } from "@creel/shared/errors";
import type { Context } from "../../context.ts";
import { follow, polled } from "../../live/follow.ts";
import { ProgressLog } from "../../live/progress-log.ts";
import type { Client } from "../../rest/client.ts";

const POLL_MS = 100;

interface FollowProcedureOptions {
  /** The number of notes that were printed already. */
  printed?: number;
  /** Stops following early when it returns true. */
  until?(procedure: Procedure): boolean;
  /** A manager to poll first, when the connected one is about to leave the cluster. */
  other?: Client | undefined;
  /** The command's `--timeout`. */
  timeout?: number | undefined;
}

/** Prints a procedure's progress, and returns its last state. */
export async function followProcedure(
  context: Context,
  { ID: id }: Procedure,
  { until, other, timeout, printed: before = 0 }: FollowProcedureOptions = {},
): Promise<Procedure> {
  const { client, warn } = context;
  const read = (manager: Client) => manager.call("GET /creel/procedures/:id", { params: { id } });
  const fetchProcedure = () => (other ? read(other).catch(() => read(client)) : read(client));
  const progress = new ProgressLog(context, client.clock, {});
  let printed = before;
  return await follow<Procedure>(context, {
    interruptMessage: `the operation continues: see creel operation wait ${id}, or creel operation cancel ${id}`,
    states: (signal) =>
      polled(fetchProcedure, { signal, everyMs: POLL_MS, outage: { warn, timeout }, clock: client.clock }),
    show(procedure) {
      const { Subject, State, Notes, Message } = procedure;
      const isDone = State !== "running" || (until?.(procedure) ?? false);
      for (const { Text, Warning } of Notes.slice(printed))
        if (Warning) progress.warn(Text);
        else progress.milestone(Text);
      printed = Notes.length;
      const wait = { subject: Subject, reason: Message ?? "", text: `${Subject}: ${Message}` };
      progress.waiting(!isDone && Message ? [wait] : []);
      return isDone;
    },
  });
}

/** Throws if the procedure has failed. */
export function requireSuccess({ ID, State, Message }: Procedure): void {
  if (State === "failed") throw invalid(`operation ${ID} failed: ${Message}`);
}
