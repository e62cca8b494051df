import type { BodyOf } from "@creel/shared/api/rest";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import {
  parseCpus,
  parseInteger,
  parseSize,
  parseSizeOrUnlimited,
  parseWholeNumber,
} from "../../options/values.ts";
import { restartPolicy } from "./create-body.ts";
import { type LimitOptions, limitsOf } from "./limits.ts";

interface UpdateOptions extends LimitOptions {
  restart?: string;
}

/** `creel update` */
export function update(command: Command, bind: Bind): void {
  command
    .argument("<container...>")
    .option("--blkio-weight <n>", "block I/O weight, 10 to 1000", parseWholeNumber)
    .option("--cpu-period <µs>", "length of a CPU period", parseWholeNumber)
    .option("--cpu-quota <µs>", "CPU time that can be used in a period; -1: unlimited", parseInteger)
    .option("--cpu-rt-period <µs>", "length of a real-time CPU period", parseWholeNumber)
    .option("--cpu-rt-runtime <µs>", "real-time CPU time that can be used in a period", parseWholeNumber)
    .option("-c, --cpu-shares <n>", "relative CPU weight", parseWholeNumber)
    .option("--cpus <cores>", "CPU limit, such as 1.5", parseCpus)
    .option("--cpuset-cpus <cpus>", "CPUs that can be used, such as 0-3,5")
    .option("--cpuset-mems <nodes>", "memory nodes that can be used, such as 0-1")
    .option("-m, --memory <bytes>", "memory limit", parseSize)
    .option(
      "--memory-reservation <bytes>",
      "soft memory limit, which applies when the machine is short of memory",
      parseSize,
    )
    .option(
      "--memory-swap <bytes>",
      "limit of memory and swap together; -1: unlimited swap",
      parseSizeOrUnlimited,
    )
    .option("--pids-limit <n>", "maximum number of processes; -1: unlimited", parseInteger)
    .option("--restart <policy>", "no, on-failure[:N], always, unless-stopped")
    .action(
      bind(async (context: Context, names: string[], o: UpdateOptions) => {
        if (Object.keys(o).length === 0)
          throw invalid("you must provide one or more flags when using this command");
        await forEachName(context, names, async (name) => {
          const { Warnings } = await context.client.call("POST /containers/:id/update", {
            params: { id: name },
            body: body(o),
          });
          for (const warning of Warnings ?? []) context.warn(`WARNING: ${warning}`);
          return name;
        });
      }),
    );
  examples(
    command,
    "creel update -m 512m --memory-swap 1g web",
    "creel update --restart unless-stopped web db",
  );
}

function body(o: UpdateOptions): BodyOf<"POST /containers/:id/update"> {
  return {
    ...limitsOf(o),
    ...(o.restart !== undefined && { RestartPolicy: restartPolicy(o.restart) }),
  };
}
