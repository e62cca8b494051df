import type { Service } from "@creel/shared/api/services";
import { COMPOSE_NAME_LABEL } from "@creel/shared/compose-names";
import { invalid } from "@creel/shared/errors";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { hasStatus } from "../../error.ts";
import { GRACE_PERIOD } from "../../options/compose-flags.ts";
import { findByComposeName } from "../../scope/compose-name.ts";
import { type StopOptions, sendToEach, stopOptions } from "../container/lifecycle.ts";
import { inspectContainer } from "../container/locate.ts";
import { restartServices } from "../service/restart.ts";
import { projectOf } from "../stack/files.ts";
import { keyOfService } from "../stack/objects.ts";

/** `creel restart`: Docker's command for containers, and Compose's for services. */
export function restart(command: Command, bind: Bind): void {
  stopOptions(command.argument("<container...>", "containers or services")).action(bind(run));
  examples(command, "creel restart web", "creel restart -e production web worker");
}

async function run(context: Context, names: string[], o: StopOptions): Promise<void> {
  const containers: string[] = [];
  const services: Service[] = [];
  for (const name of names) {
    const service = await serviceNamed(context, name);
    if (service) services.push(service);
    else containers.push(name);
  }
  if (services.length > 0 && (o.time ?? o.timeout ?? o.signal) !== undefined)
    throw invalid(
      `--timeout and --signal apply only to containers: for a service, ${GRACE_PERIOD}, or stop_signal`,
    );
  await sendToEach(context, "restart", containers, o);
  if (services.length === 0) return;
  // outside a project, there is no depends_on to follow
  const stack = await projectOf(context, {}).catch(() => undefined);
  if (stack === undefined || services.some(({ Spec }) => Spec.Labels?.[STACK_LABEL] !== stack))
    return await restartServices(context, services, { keepContainers: true });
  const { restartStack } = await import("../stack/restart.ts");
  const keys = services.map(keyOfService);
  await restartStack(context, keys, { deps: true, keepContainers: true });
}

/**
 * Finds a service by its exact name, or by the Compose container name of its only replica. A container with that name takes
 * precedence.
 */
async function serviceNamed({ client }: Context, name: string): Promise<Service | undefined> {
  const mayBeService = await inspectContainer(client, name).then(
    ({ Name, Config }) => Name !== `/${name}` && Config.Labels?.[COMPOSE_NAME_LABEL] === name,
    (error: unknown) => hasStatus(error, 404),
  );
  if (!mayBeService) return undefined;
  // without such a service, the restart reports the missing container
  const service = await client.call("GET /services/:id", { params: { id: name } }).catch(() => undefined);
  if (service?.Spec.Name === name) return service;
  const replica = await findByComposeName(client, name);
  if (!replica) return undefined;
  const { Name, Mode } = replica.service.Spec;
  if (replica.reference === Name || (replica.reference === `${Name}.1` && Mode?.Replicated?.Replicas === 1))
    return replica.service;
  throw invalid(`${name} is one replica: restart its service with creel restart ${Name}`);
}
