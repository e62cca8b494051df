import type { DnsDomain } from "@creel/shared/api/http-routes";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { credentialsIn } from "../../compose/credentials-file.ts";
import type { Context } from "../../context.ts";
import { collect } from "../../options/values.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";

const view: ListView<DnsDomain> = {
  fields: {
    Domain: (domain) => domain.Name,
    Provider: (domain) => domain.Provider,
    Variables: (domain) => domain.Variables.join(", "),
    Resolvers: (domain) => domain.Resolvers.join(", "),
  },
  columns: ["Domain", "Provider", "Variables", "Resolvers"],
  quiet: "Domain",
};

interface AddOptions {
  provider: string;
  envFile?: string;
  resolver?: string[];
}

export function add(command: Command, bind: Bind): void {
  command
    .argument("<domain>")
    .requiredOption("--provider <code>", "lego's code of the DNS provider, such as cloudflare or rfc2136")
    .option("--env-file <file>", "the provider's credentials and settings, as NAME=VALUE")
    .option("--resolver <address>", "name server to ask in place of the manager's own", collect)
    .action(
      bind(async (context: Context, domain: string, o: AddOptions) => {
        const Env = o.envFile === undefined ? {} : credentialsIn(o.envFile, context.warn);
        const { Name, Warnings } = await context.client.call("POST /creel/routes/dns", {
          body: { Name: domain, Provider: o.provider, Env, Resolvers: o.resolver },
        });
        for (const warning of Warnings) context.warn(warning);
        context.print(`Certificates for ${Name} and its hosts are ordered through ${o.provider}.`);
        context.print("Nothing has been tried yet: creel route renew HOST does, and says how it went.");
      }),
    );
  examples(command, "creel route dns add shop.example --provider cloudflare --env-file cloudflare.env");
}

export function ls(command: Command, bind: Bind): void {
  listOptions(command, { trunc: false, quiet: "print only the domains" }).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      for (const line of await formatList(await client.call("GET /creel/routes/dns"), view, o)) print(line);
    }),
  );
  examples(command, "creel route dns ls");
}

export function rm(command: Command, bind: Bind): void {
  command.argument("<domain>").action(
    bind(async ({ client, print }: Context, name: string) => {
      await client.call("DELETE /creel/routes/dns/:name", { params: { name } });
      print(name);
    }),
  );
  examples(command, "creel route dns rm shop.example");
}
