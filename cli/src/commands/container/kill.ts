import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { sendToEach } from "./lifecycle.ts";
import { containersAndServices, nameOf } from "./named-service.ts";

/** `creel kill` */
export function kill(command: Command, bind: Bind): void {
  command
    .argument("<container...>", "containers, services or replicas")
    .option("-s, --signal <signal>", "signal to send; required for a service (default: SIGKILL)")
    .action(bind(run));
  examples(command, "creel kill --signal HUP web", "creel kill --signal QUIT web.2");
}

async function run(context: Context, names: string[], { signal }: { signal?: string }): Promise<void> {
  const { containers, services } = await containersAndServices(context.client, names);
  const [first] = services.map(nameOf);
  if (first !== undefined && !signal)
    throw invalid(
      `a service needs an explicit signal: use creel kill --signal HUP ${first}, or creel restart ${first}`,
    );
  let hasFailed = false;
  for (const { service, slot } of services) {
    const { Tasks } = await context.client.call("POST /creel/services/:id/kill", {
      params: { id: service.ID },
      query: { signal: signal ?? "", slot },
    });
    for (const { Name, Error: error } of Tasks) {
      if (error === undefined) context.print(Name);
      else context.warn(`cannot signal ${Name}: ${error}`);
      hasFailed ||= error !== undefined;
    }
  }
  await sendToEach(context, "kill", containers, { signal: signal ?? "SIGKILL" });
  if (hasFailed) throw new Exit(1);
}
