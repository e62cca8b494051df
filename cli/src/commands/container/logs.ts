import { demultiplex, write } from "@creel/shared/client/frames";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { hasStatus } from "../../error.ts";
import { type BusFlags, busFlags } from "../../options/bus.ts";
import { type LogOptions, logOptions, logQuery, searchOptions } from "../../options/logs.ts";
import { logOutput } from "../../output/log-output.ts";
import type { Client } from "../../rest/client.ts";
import { findByComposeName } from "../../scope/compose-name.ts";
import { findTask, inspectContainer } from "./locate.ts";

export function logs(command: Command, bind: Bind): void {
  busFlags(
    searchOptions(
      logOptions(
        command.argument(
          "<container>",
          "container or service; in a Compose project, list several services or omit for all",
        ),
      ),
    ),
  ).action(
    bind(async (context: Context, name: string, o: LogOptions & BusFlags) => {
      if (o.bus !== undefined && o.grep !== undefined) throw invalid("--grep does not work with --bus");
      if (o.bus !== undefined) return (await import("../../bus/logs.ts")).printLogs(name, o);
      const { client } = context;
      const found = await inspectContainer(client, name).catch(async (error: unknown) => {
        const isMissing = hasStatus(error, 404);
        // If no service or task matches either, report the missing container.
        const source = isMissing && (await serviceOrTask(client, name));
        if (!source) throw error;
        return source;
      });
      if (typeof found === "string")
        return (await import("../service/logs.ts")).printLogs(context, found, {
          ...o,
          trunc: true,
          resolve: true,
          taskIds: true,
        });
      if (o.grep !== undefined) throw invalid(`${name} is a container: --grep searches the logs of services`);
      const { Config } = found;
      const stream = await client.open("GET /containers/:id/logs", {
        params: { id: name },
        query: logQuery(o),
      });
      if (!Config.Tty) return demultiplex(stream, logOutput(), logOutput(process.stderr));
      for await (const chunk of stream) await write(logOutput(), chunk as Buffer);
    }),
  );
  examples(
    command,
    "creel logs -f --tail 20 web",
    "creel logs --since 10m -t web",
    "creel logs --bus nats://10.0.0.5:4222 -f SERVICE",
  );
}

/** Resolves `name` to a service or task reference that the API accepts. */
async function serviceOrTask(client: Client, name: string): Promise<string | undefined> {
  const replica = await findByComposeName(client, name);
  const id = replica?.reference ?? name;
  const exists = await client
    .call("GET /services/:id", { params: { id } })
    .catch(() => client.call("GET /tasks/:id", { params: { id } }))
    // the caller reports the missing container
    .catch(() => undefined);
  return exists ? id : (await findTask(client, id))?.ID;
}
