import { PublishHostSchema } from "@creel/shared/api/dns";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findNode } from "../map/find.ts";
import { bodyOf } from "../schema/body.ts";

const readHost = bodyOf(PublishHostSchema);

/** DNS records that follow the healthy nodes. */
export function dnsHandlers(rest: RestTable, { cluster }: ApiContext): void {
  const dns = async () => (await cluster.requireManager()).features.dns;

  rest.add("GET /creel/routes/records", "admin:route", async () => (await dns()).list());

  rest.add("POST /creel/routes/records", "admin:route", async ({ body }) => {
    const { Name, TTL, Private, Replace } = readHost(body);
    const value = {
      host: Name,
      ttl: TTL ?? undefined,
      isPrivate: Private ?? undefined,
      replace: Replace ?? [],
    };
    await (await dns()).checkExisting(value);
    const { id, warnings } = await cluster.control({ kind: { $case: "publishHost", value } });
    return { Name: id, Warnings: warnings };
  });

  rest.add("DELETE /creel/routes/records/:name", "admin:route", async ({ params }, reply) => {
    await cluster.control({ kind: { $case: "unpublishHost", value: params.name } });
    return reply.code(204).send();
  });

  rest.add("GET /creel/nodes/:id/dns", "admin:node", async ({ params }) => {
    const { id } = findNode(await cluster.view(), params.id, cluster.local().id);
    return (await dns()).withdrawal(id);
  });
}
