import { invalid } from "@creel/shared/errors";
import { hostName } from "@creel/shared/route-labels";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import { interruptible, poll } from "../operation/follow.ts";

/** `creel route renew` */
export function renew(command: Command, bind: Bind): void {
  command
    .argument("<host>")
    .option("--revoke", "then revoke the present certificate, as one whose key others may have")
    .action(
      bind(async (context: Context, given: string, o: { revoke?: boolean }) => {
        const { client, print } = context;
        const host = hostName(given) ?? given;
        await client.call("POST /creel/routes/renew", { body: { Host: host, Revoke: o.revoke } });
        await interruptible(context, `the order goes on: see creel why route ${host}`, async (signal) => {
          const { Failure, Issuer, NotAfter } = await poll(signal, async () => {
            const routes = await client.call("GET /creel/routes", { query: {} });
            const certificate = routes.find(
              ({ Host, Certificate }) => Host === host && Certificate,
            )?.Certificate;
            // a new host has none in its first moments
            if (!routes.some(({ Host }) => Host === host))
              throw new DaemonError(404, `the route of ${host} was removed`);
            return certificate?.Renewing ? undefined : certificate;
          });
          if (Failure)
            throw invalid(`${host}: ${Failure.Message}; the next attempt is at ${Failure.RetryAt}`);
          print(`${host} has a new certificate from ${Issuer}, until ${NotAfter.slice(0, 10)}`);
          if (o.revoke) print("The one before is revoked.");
        });
      }),
    );
  examples(command, "creel route renew shop.example", "creel route renew --revoke shop.example");
}
