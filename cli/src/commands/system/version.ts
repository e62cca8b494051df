import { API_VERSION } from "@creel/shared/api/system";
import { VERSION } from "@creel/shared/version";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { formatObject } from "../../output/listing.ts";

const CLIENT = {
  Platform: { Name: "Creel" },
  Version: VERSION,
  ApiVersion: API_VERSION,
  DefaultAPIVersion: API_VERSION,
  Os: process.platform,
  Arch: process.arch === "x64" ? "amd64" : process.arch,
  NodeVersion: process.versions.node,
};

/** `creel version`: prints the client section even if the daemon is unreachable. */
export function version(command: Command, bind: Bind): void {
  command
    .option("-f, --format <format>", "output format: json or a Go template")
    .option("--short", "print only the client's version number")
    .action(
      bind(async (context: Context, o: { format?: string; short?: boolean }) => {
        if (o.short && o.format === undefined) return context.print(VERSION);
        const { client, globalOptions: global, print } = context;
        const { contextName } = await import("../../rest/host.ts");
        const clientInfo = { ...CLIENT, Context: contextName(global) };
        if (o.format !== undefined) {
          const server = await client.call("GET /version");
          return print(await formatObject({ Client: clientInfo, Server: server }, o.format));
        }
        print(
          section("Client", [
            ["Version", clientInfo.Version],
            ["API version", clientInfo.ApiVersion],
            ["Node version", clientInfo.NodeVersion],
            ["OS/Arch", `${clientInfo.Os}/${clientInfo.Arch}`],
            ["Context", clientInfo.Context],
          ]),
        );
        const server = await client.call("GET /version");
        print(
          `\n${section("Server", [
            ["Version", server.Components.find(({ Name }) => Name === "Engine")?.Version ?? server.Version],
            ["API version", `${server.ApiVersion} (minimum version ${server.MinAPIVersion})`],
            ["Git commit", server.GitCommit],
            ["OS/Arch", `${server.Os}/${server.Arch}`],
            ["Kernel version", server.KernelVersion],
          ])}`,
        );
      }),
    );
  examples(command, "creel version", "creel version -f '{{.Server.Version}}'");
}

function section(name: string, rows: [string, string][]): string {
  return [
    `${name}:`,
    ...rows.filter(([, value]) => value).map(([key, value]) => ` ${`${key}:`.padEnd(17)} ${value}`),
  ].join("\n");
}
