// The options of `creel swarm update` that concern routes.
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { readTextFile } from "../../options/files.ts";

export interface RouteSettings {
  acmeEmail?: string;
  acmeDirectory?: string;
  acmeCa?: string;
  acmeSkipCheck?: boolean;
  acmeEabId?: string;
  acmeEabKey?: string;
  trustedProxies?: string;
}

const ROUTE_OPTION_NAMES = [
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
      "enable ACME certificates for routes and accept the CA's terms; '' disables them",
    )
    .option("--acme-directory <url>", "ACME directory URL; '' for Let's Encrypt")
    .option("--acme-ca <file>", "CA certificates to trust for the ACME directory; '' for the defaults")
    .option("--acme-eab-id <id>", "key ID for external account binding (EAB); '' for none")
    .option("--acme-eab-key <file>", "file with the EAB HMAC key")
    .option(
      "--acme-skip-check [true|false]",
      "request certificates without checking that the hostname points at the cluster",
      parseBoolean,
    )
    .option(
      "--trusted-proxies <subnets>",
      "comma-separated proxies whose X-Forwarded-* headers are trusted; '' for none",
    );
}

/** The names of the given options that are not route settings. */
export function withoutRouteSettings(o: object): string[] {
  return Object.keys(o).filter((name) => !ROUTE_OPTION_NAMES.includes(name));
}

/** Updates the route settings, if any were given. */
export async function changeRouteSettings({ client, print }: Context, o: RouteSettings): Promise<void> {
  if (!ROUTE_OPTION_NAMES.some((name) => name in o)) return;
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
    print(
      `Certificates for routes will be requested from ${AcmeDirectory || "Let's Encrypt"}, under its terms of service.`,
    );
}
