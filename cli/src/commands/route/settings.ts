// The options of `creel swarm update` that concern routes.
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { readTextFile } from "../../options/text-files.ts";

export interface RouteSettings {
  acmeEmail?: string;
  acmeDirectory?: string;
  acmeCa?: string;
  acmeSkipCheck?: boolean;
  acmeEabId?: string;
  acmeEabKey?: string;
  trustedProxies?: string;
}

const NAMES = [
  "acmeEmail",
  "acmeDirectory",
  "acmeCa",
  "acmeSkipCheck",
  "acmeEabId",
  "acmeEabKey",
  "trustedProxies",
];

export function routeSettingOptions(command: Command, parseBoolean: (text: string) => boolean): Command {
  return command
    .option(
      "--acme-email <address>",
      "order certificates for routes, and accept the authority's terms; '' ends it",
    )
    .option("--acme-directory <url>", "the ACME authority; '' for Let's Encrypt")
    .option("--acme-ca <file>", "root certificates to trust for that URL; '' for the usual ones")
    .option(
      "--acme-eab-id <id>",
      "key id of your account with the authority (external account binding); '' for none",
    )
    .option("--acme-eab-key <file>", "file with the HMAC key of that account")
    .option(
      "--acme-skip-check [true|false]",
      "order without checking that a name leads to the cluster",
      parseBoolean,
    )
    .option(
      "--trusted-proxies <subnets>",
      "proxies in front whose X-Forwarded-* count, with commas; '' for none",
    );
}

/** The names of the other options that were given. */
export function withoutRouteSettings(o: object): string[] {
  return Object.keys(o).filter((name) => !NAMES.includes(name));
}

/** Does nothing unless one of the options was given. */
export async function changeRouteSettings({ client, print }: Context, o: RouteSettings): Promise<void> {
  if (!NAMES.some((name) => name in o)) return;
  const { AcmeDirectory } = await client.call("POST /creel/routes/settings", {
    body: {
      AcmeEmail: o.acmeEmail,
      AcmeDirectory: o.acmeDirectory,
      AcmeCA: o.acmeCa && readTextFile(o.acmeCa),
      AcmeSkipCheck: o.acmeSkipCheck,
      AcmeEabID: o.acmeEabId,
      AcmeEabKey: o.acmeEabKey && readTextFile(o.acmeEabKey).trim(),
      TrustedProxies: o.trustedProxies?.split(/[\s,]+/).filter(Boolean),
    },
  });
  if (o.acmeEmail)
    print(`Certificates for routes are ordered from ${AcmeDirectory || "Let's Encrypt"}, under its terms.`);
}
