import type { Service } from "@creel/shared/api/services";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { restartServices } from "../service/restart.ts";
import { type WaitOptions, waitOptions } from "../service/wait.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { findServices } from "./objects.ts";

/** `creel stack restart` */
export function restart(command: Command, bind: Bind): void {
  waitOptions(projectOptions(command))
    .argument("[service...]", "by their names in the compose file (default: all but jobs)")
    .action(
      bind(async (context: Context, names: string[], o: FileOptions & WaitOptions) => {
        const stack = await projectOf(context, o);
        const found = await findServices(context.client, stack, names);
        if (found.length === 0) throw invalid(`stack ${stack} is not deployed`);
        const isJob = ({ Spec: { Mode } }: Service) => Mode.ReplicatedJob || Mode.GlobalJob;
        const services = names.length > 0 ? found : found.filter((each) => !isJob(each));
        if (services.length === 0) throw invalid(`stack ${stack} has only jobs: use creel job run`);
        await restartServices(context, services, o);
      }),
    );
  examples(command, "creel stack restart", "creel stack restart -p shop web worker");
}
