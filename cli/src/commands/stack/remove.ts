import { invalid } from "@creel/shared/errors";
import { factsIn } from "@creel/shared/service-facts";
import { validStackName } from "@creel/shared/stack";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { environmentOption } from "../../environments/option.ts";
import { DaemonError, Exit, unlessOlderDaemon } from "../../error.ts";
import { polled, until } from "../../live/follow.ts";
import { fetchStackObjects, findServices, stackFilter } from "./objects.ts";
import { reportHooks, tasksWithHooks } from "./stop-hooks.ts";

const POLL_MS = 100;
const GIVE_UP_MS = 120_000;
const TERMINAL_STATES = ["complete", "shutdown", "failed", "rejected", "remove", "orphaned"];

export function rm(command: Command, bind: Bind): void {
  environmentOption(command)
    .argument("[stack...]", "default: that of the environment")
    .option("-d, --detach", "do not wait until the tasks have ended")
    .action(
      bind(async (context: Context, names: string[], o: { detach?: boolean }) => {
        const { environment } = context;
        if (names.length === 0 && !environment) throw invalid("name a stack, or an environment with -e");
        if (names.length === 0 && environment?.preview)
          throw invalid("remove a preview with creel down --preview NAME");
        const stacks = names.length === 0 && environment ? [environment.stack] : names;
        for (const name of stacks.map(validStackName)) await removeStack(context, name, o.detach ?? false);
      }),
    );
  examples(command, "creel stack rm shop", "creel stack rm -e staging");
}

/** Removes all objects of a stack, and waits until its tasks have ended unless `detach` is set. Returns false if a `pre_stop` has failed. */
export async function removeStack(context: Context, name: string, detach: boolean): Promise<boolean> {
  // first, so that no deployment creates anything any more
  await context.client.call("DELETE /creel/stacks/:name", { params: { name } }).catch(unlessOlderDaemon);
  const { services, secrets, configs, networks } = await fetchStackObjects(context.client, name);
  const parts = [
    ...services.map(({ ID, Spec }) => ({ kind: "service" as const, id: ID, name: Spec.Name })),
    ...secrets.map(({ ID, Spec }) => ({ kind: "secret" as const, id: ID, name: Spec.Name })),
    ...configs.map(({ ID, Spec }) => ({ kind: "config" as const, id: ID, name: Spec.Name })),
    ...networks.map(({ Id, Name }) => ({ kind: "network" as const, id: Id, name: Name })),
  ].sort((a, b) => order(a.kind) - order(b.kind) || a.name.localeCompare(b.name));
  if (parts.length === 0) {
    context.warn(`Nothing found in stack: ${name}`);
    return true;
  }
  const hooked = detach ? [] : await tasksWithHooks(context, name);
  let failed = false;
  for (const part of parts) {
    context.print(`Removing ${part.kind} ${part.name}`);
    try {
      await context.client.call(`DELETE /${part.kind}s/:id`, { params: { id: part.id } });
    } catch (error) {
      if (error instanceof DaemonError && error.status === 404) continue;
      failed = true;
      context.warn(`failed to remove ${part.kind} ${part.name}: ${(error as Error).message}`);
    }
  }
  if (failed) throw new Exit(1);
  if (!detach) await waitForTasks(context, name);
  return await reportHooks(context, hooked);
}

/** Removes these services of a stack, with the jobs of their hooks. The next deployment of them brings them back. Returns as {@link removeStack} does. */
export async function removeServices(
  context: Context,
  stack: string,
  keys: string[],
  detach: boolean,
): Promise<boolean> {
  const names = (await findServices(context.client, stack, keys)).map(({ Spec }) => Spec.Name);
  const services = (await findServices(context.client, stack, [])).filter(
    ({ Spec }) => names.includes(Spec.Name) || names.includes(factsIn(Spec.Labels).preStartOf ?? ""),
  );
  const ids = services.map(({ ID }) => ID);
  const hooked = detach ? [] : await tasksWithHooks(context, stack, ids);
  for (const { ID, Spec } of services) {
    context.print(`Removing service ${Spec.Name}`);
    await context.client.call("DELETE /services/:id", { params: { id: ID } });
  }
  if (!detach) await waitForTasks(context, stack, ids);
  return await reportHooks(context, hooked);
}

const order = (kind: string) => ["service", "secret", "config", "network"].indexOf(kind);

/** `only`: the ids of the services whose tasks count; by default all do. */
async function waitForTasks(context: Context, name: string, only?: string[]): Promise<void> {
  const end = Date.now() + GIVE_UP_MS;
  const count = async () => {
    const tasks = await context.client.call("GET /tasks", { query: stackFilter(name) });
    return tasks
      .filter(({ ServiceID }) => only?.includes(ServiceID) ?? true)
      .filter(({ Status }) => !TERMINAL_STATES.includes(Status.State)).length;
  };
  const left = await until(polled(count, { everyMs: POLL_MS }), (left) => left === 0 || Date.now() > end);
  if (left === 0) return;
  context.warn(
    `${left} tasks of stack ${name} are still running after ${GIVE_UP_MS / 1000} s: see creel stack ps`,
  );
  throw new Exit(1);
}
