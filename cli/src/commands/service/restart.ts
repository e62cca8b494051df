import type { Service } from "@creel/shared/api/services";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { type WaitOptions, waitFor, waitOptions } from "./wait.ts";

/** `creel service restart` */
export function restart(command: Command, bind: Bind): void {
  waitOptions(command.argument("<service...>")).action(
    bind(async (context: Context, names: string[], o: WaitOptions) => {
      const find = (id: string) => context.client.call("GET /services/:id", { params: { id } });
      await restartServices(context, await Promise.all(names.map(find)), o);
    }),
  );
  examples(command, "creel service restart web");
}

/** Replaces the tasks of services, and waits for the new ones. With `keepContainers`, they restart the same containers. */
export async function restartServices(
  context: Context,
  services: Service[],
  o: WaitOptions & { keepContainers?: boolean },
): Promise<void> {
  const ids = new Map(services.map(({ ID, Spec }) => [Spec.Name, ID]));
  await forEachName(context, [...ids.keys()], async (name) => {
    await context.client.call("POST /creel/services/:id/restart", {
      params: { id: ids.get(name) ?? name },
      query: { keepContainers: o.keepContainers },
    });
    return `Restarting ${name}`;
  });
  await waitFor(context, [...ids.values()], o);
}
