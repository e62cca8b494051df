import { invalid } from "@creel/shared/errors";
import { hostName } from "@creel/shared/policy";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import { follow, polled } from "../../live/follow.ts";

/** `creel route renew` */
export function renew(command: Command, bind: Bind): void {
  command
    .argument("<host>")
    .option("--revoke", "revoke the old certificate as compromised after renewal")
    .action(
      bind(async (context: Context, given: string, o: { revoke?: boolean }) => {
        const { client, print } = context;
        const host = hostName(given) ?? given;
        await client.call("POST /creel/routes/renew", { body: { Host: host, Revoke: o.revoke } });
        const fetchCertificates = async () => {
          const routes = (await client.call("GET /creel/routes", { query: {} })).filter(
            ({ Host }) => Host === host,
          );
          if (routes.length === 0) throw new DaemonError(404, `the route of ${host} was removed`);
          return routes.flatMap(({ Certificate }) => Certificate ?? []);
        };
        const [certificate] = await follow(context, {
          interruptMessage: `the renewal continues: see creel why route ${host}.`,
          states: (signal) => polled(fetchCertificates, { signal, outage: context }),
          // A newly added host may not have a certificate yet.
          show: ([first]) => first !== undefined && !first.Renewing,
        });
        const { Failure, Issuer, NotAfter = "" } = certificate ?? {};
        if (Failure) throw invalid(`${host}: ${Failure.Message}; the next attempt is at ${Failure.RetryAt}`);
        print(`${host} has a new certificate from ${Issuer}, valid until ${NotAfter.slice(0, 10)}`);
        if (o.revoke) print("The previous certificate was revoked.");
      }),
    );
  examples(command, "creel route renew shop.example", "creel route renew --revoke shop.example");
}
