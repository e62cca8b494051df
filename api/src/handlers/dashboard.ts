import { InvitationSchema, PublishDashboardSchema } from "@creel/shared/api/shared-dashboard";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";
import { bodyOf } from "../schema/body.ts";

const readPublish = bodyOf(PublishDashboardSchema);
const readInvitation = bodyOf(InvitationSchema);

/** The dashboard's shared address, and the logins to it. */
export function dashboardHandlers(rest: RestTable, { cluster }: ApiContext): void {
  const dashboard = async () => (await cluster.requireManager()).features.dashboard;

  rest.add("POST /creel/dashboard", "admin:cluster", async ({ body }) => {
    const { Host, Allow, Certificate } = readPublish(body);
    return await (await dashboard()).publish(Host, Allow ?? undefined, Certificate ?? undefined);
  });

  rest.add("DELETE /creel/dashboard", "admin:cluster", async (_, reply) => {
    await (await dashboard()).unpublish();
    return reply.code(204).send();
  });

  rest.add("GET /creel/dashboard/logins", "admin:user", async () => await (await dashboard()).logins());

  rest.add("POST /creel/dashboard/logins", "admin:user", async ({ body }, reply) => {
    const invitation = await (await dashboard()).invite(readInvitation(body).Name);
    reply.code(201);
    return invitation;
  });

  rest.add("DELETE /creel/dashboard/logins/:id", "admin:user", async ({ params }, reply) => {
    await (await dashboard()).revoke(params.id);
    return reply.code(204).send();
  });
}
