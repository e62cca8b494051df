import { CreelError } from "@creel/shared";
import { type Role, type User, UserCreateSchema } from "@creel/shared/api/users";
import type { User as StoredUser } from "@creel/shared/gen/cluster/v1/users.ts";
import { directoryOf } from "@creel/shared/kinds/users";
import type { ApiContext } from "../context.ts";
import { integer, text } from "../http/query.ts";
import type { RouteTable } from "../http/route-table.ts";
import { fromMillis, parseTimestamp } from "../http/time.ts";
import { bodyOf } from "../schema/body.ts";

const readCreate = bodyOf(UserCreateSchema);
const DEFAULT_LIFETIME_SECONDS = 365 * 24 * 60 * 60;
const DEFAULT_ENTRIES = 100;
const MAX_ENTRIES = 10_000;

/** The cluster's users, and the record of what everybody has changed. */
export function userRoutes(routes: RouteTable, { cluster, users, audit }: ApiContext): void {
  routes.add("GET /creel/users", "admin:user", async () => {
    const all = directoryOf(await cluster.view({ linearizable: true }))?.users ?? [];
    return all.map(toUser).sort((a, b) => (a.Name < b.Name ? -1 : 1));
  });

  routes.add("POST /creel/users", "admin:user", async (request, reply) => {
    const body = readCreate(request.body);
    const { user, certificate, ca, urls } = await users.add({
      name: body.Name,
      role: body.Role,
      stacks: body.Stacks ?? [],
      publicKey: body.PublicKey,
      lifetimeMs: (body.LifetimeSeconds ?? DEFAULT_LIFETIME_SECONDS) * 1000,
      addresses: body.Addresses ?? [],
      replace: body.Replace ?? false,
    });
    reply.code(201);
    return { ...toUser(user), Certificate: certificate, CACertificate: ca, Hosts: urls };
  });

  routes.add("DELETE /creel/users/:name", "admin:user", async ({ params }, reply) => {
    await users.remove(params.name);
    return reply.code(204).send();
  });

  routes.add("GET /creel/audit", "admin:user", ({ query }) => {
    const limit = integer(query, "limit", DEFAULT_ENTRIES);
    if (!(limit >= 1 && limit <= MAX_ENTRIES))
      throw new CreelError("invalid_parameter", { message: `the limit must be 1 to ${MAX_ENTRIES} entries` });
    const since = Math.max(0, Number(BigInt(parseTimestamp("since", text(query, "since"))) / 1_000_000n));
    return audit.read({ since, user: text(query, "user"), limit });
  });
}

function toUser({ name, role, stacks, createdAt, expiresAt }: StoredUser): User {
  return {
    Name: name,
    Role: role as Role,
    Stacks: stacks,
    CreatedAt: fromMillis(createdAt),
    ExpiresAt: fromMillis(expiresAt),
  };
}
