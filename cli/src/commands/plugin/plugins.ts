import { existsSync, lstatSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { createGzip } from "node:zlib";
import { demultiplex } from "@creel/shared/client/frames";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { writeTar } from "../../archive/tar.ts";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { type LogOptions, logOptions, logQuery } from "../../options/logs.ts";
import { defineInspect } from "../../output/inspect.ts";
import { logOutput } from "../../output/log-output.ts";
import { showTransfer } from "../../output/transfer.ts";
import { ArchiveWriter } from "../container/cp/pack.ts";
import { clientWithAuth } from "../image/pull.ts";

export function create(command: Command, bind: Bind): void {
  command
    .argument("<new-plugin>")
    .argument("<directory>", "directory containing config.json and rootfs/")
    .option("--compress", "compress the upload with gzip")
    .action(
      bind(async ({ client, print }: Context, name: string, directory: string, o: { compress?: boolean }) => {
        const names = ["config.json", "rootfs"];
        const missing = names.find((each) => !existsSync(join(directory, each)));
        if (missing) throw invalid(`${directory} has no ${missing}`);
        const archive = writeTar(async (sink) => {
          const writer = new ArchiveWriter(sink, { owners: true });
          for (const each of names) {
            const path = realpathSync(join(directory, each));
            await writer.add(path, each, lstatSync(path));
          }
        });
        const plain = Readable.from(archive);
        await client.call("POST /plugins/create", {
          query: { name },
          body: o.compress ? plain.compose(createGzip()) : plain,
        });
        print(name);
      }),
    );
  examples(command, "creel plugin create registry.example.com/team/rclone ./plugin");
}

export function enable(command: Command, bind: Bind): void {
  command
    .argument("<plugin>")
    .option("--timeout <seconds>", "timeout for plugin calls (default: 30, or 120 for mounts)", Number)
    .action(
      bind(async ({ client, print }: Context, name: string, { timeout }: { timeout?: number }) => {
        await client.call("POST /plugins/*name/enable", { params: { name }, query: { timeout } });
        print(name);
      }),
    );
  examples(command, "creel plugin enable rclone");
}

export function disable(command: Command, bind: Bind): void {
  command
    .argument("<plugin>")
    .option("-f, --force", "disable the plugin even if it is in use")
    .action(
      bind(async ({ client, print }: Context, name: string, { force }: { force?: boolean }) => {
        await client.call("POST /plugins/*name/disable", { params: { name }, query: { force } });
        print(name);
      }),
    );
  examples(command, "creel plugin disable rclone");
}

export function set(command: Command, bind: Bind): void {
  command
    .argument("<plugin>")
    .argument("<key=value...>")
    .action(
      bind(async ({ client }: Context, name: string, settings: string[]) => {
        await client.call("POST /plugins/*name/set", { params: { name }, body: settings });
      }),
    );
  examples(command, "creel plugin set rclone RCLONE_VERBOSE=2 cache.source=/srv/cache");
}

export function inspect(command: Command, bind: Bind): void {
  defineInspect(command, bind, "<plugin...>", (context, name) =>
    context.client.call("GET /plugins/*name/json", { params: { name } }),
  );
  examples(command, "creel plugin inspect -f '{{.Settings.Env}}' rclone");
}

export function logs(command: Command, bind: Bind): void {
  logOptions(command.argument("<plugin>")).action(
    bind(async ({ client }: Context, name: string, o: LogOptions) => {
      const stream = await client.open("GET /creel/plugins/*name/logs", {
        params: { name },
        query: logQuery(o),
      });
      await demultiplex(stream, logOutput(), logOutput(process.stderr));
    }),
  );
  examples(command, "creel plugin logs --tail 20 rclone");
}

export function push(command: Command, bind: Bind): void {
  command
    .argument("<plugin>")
    .option("--disable-content-trust", "ignored; accepted for compatibility with Docker")
    .action(
      bind(async (context: Context, name: string) => {
        const stream = await clientWithAuth(context, name).open("POST /plugins/*name/push", {
          params: { name },
        });
        await showTransfer(stream, process.stdout);
      }),
    );
  examples(command, "creel plugin push registry.example.com/team/rclone");
}

export function rm(command: Command, bind: Bind): void {
  command
    .argument("<plugin...>")
    .option(
      "-f, --force",
      "remove the plugin even if it is enabled or in use; deletes data stored inside the plugin",
    )
    .option("--cluster", "remove the plugin from each node once it is no longer in use there")
    .action(
      bind(
        (context: Context, names: string[], { force, cluster }: { force?: boolean; cluster?: boolean }) => {
          if (force && cluster)
            throw invalid(
              "--force cannot be used with --cluster: use it afterwards on nodes that still have the plugin",
            );
          return forEachName(context, names, async (name) => {
            if (cluster) await context.client.call("DELETE /creel/plugins/*name", { params: { name } });
            else await context.client.call("DELETE /plugins/*name", { params: { name }, query: { force } });
            return name;
          });
        },
      ),
    );
  examples(command, "creel plugin rm rclone", "creel plugin rm --cluster rclone");
}
