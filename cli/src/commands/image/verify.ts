import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { humanSize } from "../../output/format.ts";

/** `creel image verify` */
export function verify(command: Command, bind: Bind): void {
  command
    .argument("[image...]", "images to verify (default: all)")
    .option("--repair", "delete damaged content, so that the next pull or load restores it")
    .action(
      bind(async ({ client, print }: Context, names: string[], o: { repair?: boolean }) => {
        const body = { Names: names, Repair: o.repair ?? false };
        const verified = await client.call("POST /creel/images/verify", { body });
        for (const { Image, Digest, Text } of verified.Faults) print(`${Image}: ${Digest}: ${Text}`);
        const faults = verified.Faults.length;
        const read = `${verified.Images} image${verified.Images === 1 ? "" : "s"} verified, ${humanSize(verified.Bytes)} read`;
        if (faults === 0) return print(`${read}: nothing is damaged`);
        const next = o.repair ? "pull or load these images again" : "--repair makes room for a new copy";
        print(`${read}: ${faults} fault${faults === 1 ? "" : "s"}; ${next}`);
        throw new Exit(1);
      }),
    );
  examples(command, "creel image verify", "creel image verify --repair web:1.0");
}
