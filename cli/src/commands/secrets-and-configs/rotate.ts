import { setTimeout as delay } from "node:timers/promises";
import type { Rotation } from "@creel/shared/api/secrets";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { parseDuration } from "../../options/values.ts";
import { humanDuration } from "../../output/format.ts";
import { StatusLines } from "../../output/status-lines.ts";
import { readValue, type SecretOrConfigKind } from "./secret-or-config.ts";

const POLL_MS = 200;
const GIVE_UP_MS = 5 * 60_000;
const INTERRUPTED = 130;

interface Options {
  from: string;
  detach?: boolean;
  quiet?: boolean;
  timeout?: number;
}

export const rotate = (kind: SecretOrConfigKind) => (command: Command, bind: Bind) => {
  command
    .argument(`<${kind}>`)
    .requiredOption("--from <file>", "file with the new value; - for standard input")
    .option("-d, --detach", "do not wait until all services use the new value")
    .option("-q, --quiet", "do not show the progress")
    .option(
      "--timeout <duration>",
      "stop waiting after this time (default: 5m); the rotation continues",
      parseDuration,
    )
    .action(
      bind(async (context: Context, name: string, o: Options) => {
        const data = { Data: await readValue(o.from) };
        const started = await context.client.call(`POST /creel/${kind}s/:id/rotate`, {
          params: { id: name },
          body: data,
        });
        if (!o.detach) await waitForRotation(context, kind, started, o);
      }),
    );
  examples(
    command,
    `creel ${kind} rotate db-password --from new-password.txt`,
    `pwgen 32 1 | creel ${kind} rotate db-password --from -`,
  );
};

/** Shows the progress of a rotation; exits with status 1 and the cause if it is undone. */
async function waitForRotation(
  context: Context,
  kind: SecretOrConfigKind,
  started: Rotation,
  o: Options,
): Promise<void> {
  const limit = (o.timeout ?? GIVE_UP_MS * 1e6) / 1e6;
  const end = Date.now() + limit;
  const statusLines = new StatusLines(o.quiet ?? false);
  const interrupt = new AbortController();
  const stop = () => interrupt.abort();
  process.once("SIGINT", stop);
  const fullName = `${kind} ${started.Name}`;
  try {
    for (
      let rotation = started;
      ;
      rotation = await context.client.call(`GET /creel/${kind}s/:id/rotation`, { params: { id: started.ID } })
    ) {
      if (rotation.To !== started.To || rotation.State === "completed") {
        statusLines.finish([`${fullName} is at revision ${started.To}`, ...servicesOf(rotation)]);
        return;
      }
      if (rotation.State === "undone") {
        statusLines.finish([`${fullName} is back at revision ${rotation.Revision}`]);
        context.warn(`The rotation of ${fullName} was undone: ${rotation.Message ?? "no reason was given"}`);
        throw new Exit(1);
      }
      if (Date.now() > end) {
        context.warn(
          `The rotation of ${fullName} is not complete after ${humanDuration(limit).toLowerCase()}; it continues.`,
        );
        throw new Exit(1);
      }
      statusLines.show(`${fullName}: revision ${rotation.From} to ${rotation.To}`, servicesOf(rotation));
      await delay(POLL_MS, undefined, { signal: interrupt.signal });
    }
  } catch (error) {
    if (!interrupt.signal.aborted) throw error;
    context.warn("Waiting was interrupted; the rotation continues.");
    throw new Exit(INTERRUPTED);
  } finally {
    process.off("SIGINT", stop);
  }
}

function servicesOf({ Services }: Rotation): string[] {
  return Services.map(
    ({ Name, UpdateState, UpdatedTasks, DesiredTasks }) =>
      `service ${Name}: ${UpdatedTasks} of ${DesiredTasks} tasks${UpdateState ? `, ${UpdateState}` : ""}`,
  );
}
