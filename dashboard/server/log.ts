import type { FollowedLog, LogUpdate } from "@creel/shared/api/dashboard";
import type { RestClient } from "@creel/shared/client/calls";
import { DaemonError } from "@creel/shared/client/errors";
import { followLog } from "@creel/shared/client/follow-log";
import { sleep } from "@creel/shared/clock";

const RETRY_MS = 2_000;

/** The log's part of a tab's stream. After a failure it starts again with the tail, unless the request was refused. */
export async function* logLines(
  client: RestClient,
  log: FollowedLog,
  signal: AbortSignal,
): AsyncGenerator<{ Log: LogUpdate }> {
  const end = (End: string) => ({ Log: { Skipped: 0, Lines: [], End } });
  while (!signal.aborted) {
    let IsFirst = true;
    try {
      for await (const batch of followLog(client, log, signal)) {
        yield { Log: { ...batch, IsFirst } };
        IsFirst = false;
      }
      return yield end(log.until ? "No later lines in this period" : "The log has ended");
    } catch (error) {
      const { message } = error as Error;
      if (error instanceof DaemonError && error.status >= 400 && error.status < 500)
        return yield end(message);
      yield end(`The log is interrupted: ${message}`);
      await sleep(client.clock, RETRY_MS, signal);
    }
  }
}
