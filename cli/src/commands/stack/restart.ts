import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { clusterName } from "../../compose/convert/names.ts";
import type { Context } from "../../context.ts";
import { restartServices } from "../service/restart.ts";
import { type WaitOptions, waitOptions } from "../service/wait.ts";
import { warnOfChangedFiles } from "./changed-files.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { findServices, isJobService } from "./objects.ts";
import { filesInUse } from "./run-spec.ts";

type Options = FileOptions & WaitOptions & { deps: boolean; keepContainers?: boolean };

/** `creel stack restart` */
export function restart(command: Command, bind: Bind): void {
  restartOptions(command).action(bind(restartStack));
  examples(command, "creel stack restart", "creel stack restart -p shop web worker");
}

/** `creel compose restart` */
export function restartInPlace(command: Command, bind: Bind): void {
  restartOptions(command).action(
    bind((context: Context, names: string[], o: Options) =>
      restartStack(context, names, { ...o, keepContainers: true }),
    ),
  );
  examples(command, "creel compose restart", "creel compose restart web worker");
}

function restartOptions(command: Command): Command {
  return waitOptions(projectOptions(command))
    .argument("[service...]", "service names in the Compose file (default: all except jobs)")
    .option("--no-deps", "do not restart dependent services that set restart: true");
}

/** Restarts these services of the project, or all, and then their dependents. */
export async function restartStack(context: Context, names: string[], o: Options): Promise<void> {
  const stack = await projectOf(context, o);
  const found = await findServices(context.client, stack, names);
  if (found.length === 0) throw invalid(`stack ${stack} is not deployed`);
  const services = names.length > 0 ? found : found.filter((each) => !isJobService(each));
  if (services.length === 0) throw invalid(`stack ${stack} has only jobs: use creel job run`);
  const dependents = o.deps && names.length > 0 ? await dependentsToRestart(context, names, o) : [];
  await warnOfChangedFiles(context, stack, services, o);
  await restartServices(context, services, o);
  const others = (await findServices(context.client, stack, [])).filter((each) => !isJobService(each));
  for (const key of dependents) {
    const service = others.find(({ Spec }) => Spec.Name === clusterName(stack, key));
    if (service) await restartServices(context, [service], o);
  }
}

/** The services that depend on `names` with `restart: true`, transitively. Empty with `--project` alone, which loads no files. */
async function dependentsToRestart(context: Context, names: string[], o: FileOptions): Promise<string[]> {
  const services = Object.entries((await filesInUse(context, names[0] ?? "", o))?.model.services ?? {});
  const found = new Set(names);
  for (const name of found)
    for (const [key, { depends_on }] of services) if (depends_on?.[name]?.restart) found.add(key);
  return [...found].filter((key) => !names.includes(key));
}
