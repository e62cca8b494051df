// The client's part in the managers' check for losses: the option, the question in a terminal, and the ports to check.
import type { Loss } from "@creel/shared/api/stacks";
import { lossLines } from "@creel/shared/losses";
import { Option } from "commander";
import type { LoadedStack } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { Exit, hasStatus } from "../../error.ts";
import { collect } from "../../options/values.ts";
import { confirm } from "../../prompt.ts";
import { isLabContext } from "../../rest/lab-context.ts";

export interface LossOptions {
  acceptLoss?: string[] | undefined;
  yes?: boolean | undefined;
}

const CONFLICT = 409;

export function acceptLossOption(): Option {
  return new Option(
    "--accept-loss <name>",
    "go ahead despite this loss of data, a value or a protection; the error prints its name",
  ).argParser(collect);
}

/** Asks in a terminal whether to accept the remaining losses, and returns their names. Exits with code 1 if the user declines. */
export async function askAboutLosses(
  { warn }: Context,
  findLosses: () => Promise<Loss[]>,
  { yes }: LossOptions,
): Promise<string[]> {
  if (yes || !process.stdin.isTTY || !process.stderr.isTTY) return [];
  const losses = (await findLosses()).filter(({ Accepted }) => !Accepted);
  if (losses.length === 0) return [];
  for (const line of ["This would lose or expose something:", ...lossLines(losses)]) warn(line);
  if (!(await confirm("Nothing has changed yet."))) throw new Exit(1);
  return losses.map(({ Name }) => Name);
}

/** Sends a request. If it is refused for losses that the user then accepts, sends it again. `plan` is its dry run. */
export async function sendAcceptingLosses<T>(
  context: Context,
  send: (accepted: string[]) => Promise<T>,
  plan: () => Promise<{ Losses?: Loss[] }>,
  o: LossOptions,
): Promise<T> {
  const given = o.acceptLoss ?? [];
  try {
    return await send(given);
  } catch (error) {
    if (!hasStatus(error, CONFLICT)) throw error;
    const answered = await askAboutLosses(context, async () => (await plan()).Losses ?? [], o);
    if (answered.length === 0) throw error;
    return await send([...given, ...answered]);
  }
}

/** The ports of a service that are public only by default. Labs and previews have none, and `publish` declares all that remain. */
export function undeclaredPorts(
  context: Context,
  { model, unpublished }: LoadedStack,
  key: string,
): number[] {
  const ports = (model.services[key]?.ports ?? []).filter(({ host_ip }) => !host_ip);
  if (
    ports.length === 0 ||
    unpublished ||
    context.environment?.preview ||
    isLabContext(context.globalOptions)
  )
    return [];
  return ports.map(({ target }) => target);
}
