import { createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { collect } from "../../options/values.ts";
import { splitTag } from "../image/name.ts";

const CHANGE_LETTERS = ["C", "A", "D"];

/** `creel diff` */
export function diff(command: Command, bind: Bind): void {
  command.argument("<container>").action(
    bind(async ({ client, print }: Context, container: string) => {
      const changes = await client.call("GET /containers/:id/changes", { params: { id: container } });
      for (const { Path, Kind } of changes ?? []) print(`${CHANGE_LETTERS[Kind]} ${Path}`);
    }),
  );
  examples(command, "creel diff web");
}

/** `creel export` */
export function exportFiles(command: Command, bind: Bind): void {
  command
    .argument("<container>")
    .option("-o, --output <file>", "file to write (default: standard output)")
    .action(
      bind(async ({ client }: Context, container: string, o: { output?: string }) => {
        if (o.output === undefined && process.stdout.isTTY)
          throw invalid("refusing to write an archive to a terminal: use -o, or `>`");
        const archive = await client.open("GET /containers/:id/export", { params: { id: container } });
        if (o.output !== undefined) return pipeline(archive, createWriteStream(o.output));
        await pipeline(archive, process.stdout, { end: false });
      }),
    );
  examples(command, "creel export -o web.tar web");
}

interface CommitOptions {
  author?: string;
  change?: string[];
  message?: string;
  pause?: boolean;
}

/** `creel commit` */
export function commit(command: Command, bind: Bind): void {
  command
    .argument("<container>")
    .argument("[repository:tag]")
    .option("-a, --author <name>", "author of the image")
    .option("-c, --change <instruction>", "Dockerfile instruction to apply to the configuration", collect)
    .option("-m, --message <text>", "message for the history of the image")
    .option("-p, --pause", "pause the container while its files are read (the default)")
    .option("--no-pause", "the same as --pause=false")
    .action(
      bind(
        async ({ client, print }: Context, container: string, name: string | undefined, o: CommitOptions) => {
          const { change: changes, author, message: comment, pause = true } = o;
          const query = { container, ...(name && splitTag(name)), changes, author, comment, pause };
          print((await client.call("POST /commit", { query })).Id);
        },
      ),
    );
  examples(
    command,
    "creel commit -m 'with the fix' web web:fixed",
    "creel commit -c 'CMD [\"/app\"]' web app:1",
  );
}
