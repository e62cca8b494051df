import { invalid } from "@creel/shared/errors";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { GRACE_PERIOD } from "../../options/compose-flags.ts";
import { type StopOptions, sendToEach, stopOptions } from "../container/lifecycle.ts";
import { containersAndServices, nameOf } from "../container/named-service.ts";
import { restartServices } from "../service/restart.ts";
import { waitFor } from "../service/wait.ts";
import { projectOf } from "../stack/files.ts";
import { keyOfService } from "../stack/objects.ts";

/** `creel restart`: Docker's command for containers, and Compose's for services. */
export function restart(command: Command, bind: Bind): void {
  stopOptions(command.argument("<container...>", "containers, services or replicas")).action(bind(run));
  examples(command, "creel restart web", "creel restart web.2", "creel restart -e production web worker");
}

async function run(context: Context, names: string[], o: StopOptions): Promise<void> {
  const { client } = context;
  const { containers, services: named } = await containersAndServices(client, names, { prefersTasks: true });
  if (named.length > 0 && (o.time ?? o.timeout ?? o.signal) !== undefined)
    throw invalid(
      `--timeout and --signal apply only to containers: for a service, ${GRACE_PERIOD}, or stop_signal`,
    );
  await sendToEach(context, "restart", containers, o);
  // one at a time, so that the other replicas keep serving
  for (const replica of named.filter(({ slot }) => slot !== undefined)) {
    const params = { id: replica.service.ID, slot: String(replica.slot) };
    await client.call("POST /creel/services/:id/replicas/:slot/restart", { params });
    context.print(`Restarting ${nameOf(replica)}`);
    // a restart never rolls back, so a completed rollback is that of an earlier update
    await waitFor(context, [params.id], { rollback: true });
  }
  const services = named.flatMap(({ service, slot }) => (slot === undefined ? service : []));
  if (services.length === 0) return;
  // outside a project, there is no depends_on to follow
  const stack = await projectOf(context, {}).catch(() => undefined);
  if (stack === undefined || services.some(({ Spec }) => Spec.Labels?.[STACK_LABEL] !== stack))
    return await restartServices(context, services, { keepContainers: true });
  const { restartStack } = await import("../stack/restart.ts");
  const keys = services.map(keyOfService);
  await restartStack(context, keys, { deps: true, keepContainers: true });
}
