import type { DnsDomain } from "@creel/shared/api/http-routes";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { credentialsIn } from "../../compose/read-env-file.ts";
import type { Context } from "../../context.ts";
import { forEachName } from "../../context.ts";
import { collect } from "../../options/values.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { requireSupportedRelease } from "../../rest/release.ts";

const view: ListView<DnsDomain> = {
  fields: {
    Domain: (domain) => domain.Name,
    Provider: (domain) => domain.Provider,
    Variables: (domain) => domain.Variables.join(", "),
    Resolvers: (domain) => domain.Resolvers.join(", "),
    Certificates: (domain) => (domain.Certificates ? "yes" : "no"),
  },
  columns: ["Domain", "Provider", "Variables", "Resolvers", "Certificates"],
  quiet: "Domain",
};

interface AddOptions {
  provider: string;
  envFile?: string;
  resolver?: string[];
  certificates: boolean;
}

export function add(command: Command, bind: Bind): void {
  command
    .argument("<domain>")
    .requiredOption("--provider <code>", "lego DNS provider code, such as cloudflare or rfc2136, or program")
    .option("--env-file <file>", "the provider's credentials and settings, as NAME=VALUE")
    .option("--resolver <address>", "DNS resolver to use instead of the manager's", collect)
    .option("--no-certificates", "use the provider only to publish records (does not require lego)")
    .action(
      bind(async (context: Context, domain: string, o: AddOptions) => {
        const Env = o.envFile === undefined ? {} : credentialsIn(o.envFile, context.warn);
        const Certificates = o.certificates && o.provider !== "program";
        if (!Certificates) await requireSupportedRelease(context.client);
        const { Name, Warnings } = await context.client.call("POST /creel/routes/dns", {
          body: { Name: domain, Provider: o.provider, Env, Resolvers: o.resolver, Certificates },
        });
        for (const warning of Warnings) context.warn(warning);
        if (!Certificates)
          return context.print(`You can now publish records in ${Name}: creel route dns publish NAME`);
        context.print(`Certificates for ${Name} and its subdomains will be validated through ${o.provider}.`);
        context.print("The credentials have not been tested yet: test them with creel route renew HOST.");
      }),
    );
  examples(command, "creel route dns add shop.example --provider cloudflare --env-file cloudflare.env");
}

export function ls(command: Command, bind: Bind): void {
  listOptions(command, { trunc: false, quiet: "print only domain names" })
    .option("--json", "print one JSON array with all fields")
    .action(
      bind(async ({ client, print }: Context, o: ListOptions & { json?: boolean }) => {
        const domains = await client.call("GET /creel/routes/dns");
        if (o.json) return print(JSON.stringify(domains, null, 2));
        for (const line of await formatList(domains, view, o)) print(line);
      }),
    );
  examples(command, "creel route dns ls");
}

export function rm(command: Command, bind: Bind): void {
  command.argument("<domain...>").action(
    bind((context: Context, names: string[]) =>
      forEachName(context, names, async (name) => {
        await context.client.call("DELETE /creel/routes/dns/:name", { params: { name } });
        return name;
      }),
    ),
  );
  examples(command, "creel route dns rm shop.example");
}
