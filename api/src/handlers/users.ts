import type { FeatureApis } from "@creel/manager";
import { CreelError, invalid } from "@creel/shared";
import {
  type Grants,
  GrantsChangeSchema,
  type Role,
  type User,
  UserCreateSchema,
} from "@creel/shared/api/users";
import type { Grants as StoredGrants, User as StoredUser } from "@creel/shared/gen/cluster/v1/users.ts";
import { directoryOf } from "@creel/shared/kinds/users";
import { callerOf } from "../access/access.ts";
import type { ApiContext } from "../context.ts";
import { integer, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { fromMillis, parseTimestamp } from "../http/time.ts";
import { checkCapabilities } from "../map/capabilities.ts";
import { refusal } from "../roles/scope.ts";
import { bodyOf } from "../schema/body.ts";
import { ownerHandlers } from "./owners.ts";

const readCreate = bodyOf(UserCreateSchema);
const readChange = bodyOf(GrantsChangeSchema);
const DEFAULT_LIFETIME_SECONDS = 365 * 24 * 60 * 60;
const DEFAULT_ENTRIES = 100;
const MAX_ENTRIES = 10_000;

/** The cluster's users, and the audit log. */
export function userHandlers(rest: RestTable, context: ApiContext): void {
  const { cluster, audit } = context;
  async function change<T>(call: (users: FeatureApis["users"]) => Promise<T>): Promise<T> {
    const result = await call((await cluster.requireManager()).features.users);
    await context.userPortSettled?.();
    return result;
  }
  ownerHandlers(rest, context);

  rest.add("GET /creel/users", "admin:user", async () => {
    const all = directoryOf(await cluster.view({ linearizable: true }))?.users ?? [];
    return all.map(toUser).sort((a, b) => (a.Name < b.Name ? -1 : 1));
  });

  rest.add("POST /creel/users", "admin:user", async (request, reply) => {
    const body = readCreate(request.body);
    const wanted = {
      name: body.Name,
      role: body.Role,
      stacks: body.Stacks ?? [],
      grants: body.Grants ? fromGrants(body.Grants) : undefined,
      publicKey: body.PublicKey,
      lifetimeMs: (body.LifetimeSeconds ?? DEFAULT_LIFETIME_SECONDS) * 1000,
      replace: body.Replace ?? false,
    };
    const { user, certificate, ca, urls } = await change((users) => users.add(wanted, body.Addresses ?? []));
    reply.code(201);
    return { ...toUser(user), Certificate: certificate, CACertificate: ca, Hosts: urls };
  });

  rest.add("GET /creel/users/:name", "read:user", async (request) => {
    const [{ name }, caller] = [request.params, callerOf(request)];
    if (caller.role !== "admin" && caller.name !== name) throw refusal(caller, "inspect another user");
    const user = directoryOf(await cluster.view({ linearizable: true }))?.users.find(
      (each) => each.name === name,
    );
    if (!user) throw new CreelError("no_such_user", { name });
    return toUser(user);
  });

  rest.add("POST /creel/users/:name/grants", "admin:user", async ({ params, body }) => {
    const { Add, Remove } = readChange(body);
    const add = { stacks: Add?.Stacks ?? [], grants: fromGrants(Add ?? {}) };
    const remove = { stacks: Remove?.Stacks ?? [], grants: fromGrants(Remove ?? {}) };
    return toUser((await change((users) => users.grant(params.name, add, remove))).user);
  });

  rest.add("DELETE /creel/users/:name", "admin:user", async ({ params }, reply) => {
    await change((users) => users.remove(params.name));
    return reply.code(204).send();
  });

  rest.add("GET /creel/audit", "admin:user", ({ query }) => {
    const limit = integer(query, "limit", DEFAULT_ENTRIES);
    if (!(limit >= 1 && limit <= MAX_ENTRIES)) throw invalid(`the limit must be 1 to ${MAX_ENTRIES} entries`);
    const since = Math.max(0, Number(BigInt(parseTimestamp("since", text(query, "since"))) / 1_000_000n));
    return audit.read({ since, user: text(query, "user"), limit });
  });
}

function fromGrants(given: { [K in keyof Grants]?: string[] | null | undefined }): StoredGrants {
  return {
    images: given.Images ?? [],
    paths: given.Paths ?? [],
    capabilities: checkCapabilities(given.Capabilities ?? []),
    hostnames: given.Hostnames ?? [],
    volumes: given.Volumes ?? [],
  };
}

function toGrants({
  images = [],
  paths = [],
  capabilities = [],
  hostnames = [],
  volumes = [],
}: Partial<StoredGrants>): Grants {
  return { Images: images, Paths: paths, Capabilities: capabilities, Hostnames: hostnames, Volumes: volumes };
}

function toUser({ name, role, stacks, grants, createdAt, expiresAt }: StoredUser): User {
  return {
    Name: name,
    Role: role as Role,
    Stacks: stacks,
    Grants: role === "deployer" ? toGrants(grants ?? {}) : undefined,
    CreatedAt: fromMillis(createdAt),
    ExpiresAt: fromMillis(expiresAt),
  };
}
