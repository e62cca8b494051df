// Resolves one name of a command line within an environment.
import { hostName } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import { ignoreStatus } from "../error.ts";
import type { Client } from "../rest/client.ts";
import type { NameKind } from "./arguments.ts";
import { findByComposeName } from "./compose-name.ts";
import { ScopedClient } from "./lists.ts";
import type { Access, Scope } from "./scope.ts";

/** Returns the object's full name in the cluster. Throws if it does not belong to the environment. */
export async function resolveName(
  client: Client,
  scope: Scope,
  kind: NameKind,
  name: string,
  access: Access,
): Promise<string> {
  switch (kind) {
    case "service":
      return (
        (access !== "create" && (await serviceOrTask(client, scope, name))) ||
        scope.resolve(kind, name, access)
      );
    case "container":
      return (
        ownService(scope, name) ??
        (await findByComposeName(client, name, scope.stack))?.reference ??
        (await resolveContainer(client, scope, name)) ??
        (await resolveName(client, scope, "service", name, access))
      );
    case "route":
      if (!(await checkRoutes(client, scope, name))) throw scope.refusal(`route ${name}`);
      return name;
    case "stack":
      if (name !== scope.stack) throw scope.refusal(`stack ${name}`);
      return name;
    case "operation": {
      const lists = new ScopedClient(client, scope, access);
      const procedures = await lists.call("GET /creel/procedures");
      if ([...procedures, ...(await lists.call("GET /creel/operations"))].some(({ ID }) => ID === name))
        return name;
      throw scope.refusal(`operation ${name}`);
    }
    case "kept copy": {
      const copies = await new ScopedClient(client, scope, access).call("GET /creel/kept-copies");
      if (copies.some(({ ID }) => ID === name)) return name;
      throw scope.refusal(`kept copy ${name}`);
    }
    case "any":
      return await resolveAnyKind(client, scope, name);
    default:
      return scope.resolve(kind, name, access);
  }
}

/** Expands `web` or its task `web.2`, if the environment has that service. */
function ownService(scope: Scope, name: string): string | undefined {
  for (const key of [name, name.replace(/\..*/, "")]) {
    const full = scope.expand("service", key);
    if (scope.find("service", full) && scope.has("service", full)) return full + name.slice(key.length);
  }
  return undefined;
}

async function serviceOrTask(client: Client, scope: Scope, name: string): Promise<string | undefined> {
  const own = ownService(scope, name);
  if (own !== undefined) return own;
  const other = scope.find("service", name.replace(/\..*/, ""));
  if (other) throw scope.refusal(`service ${other.Name}`, other.Stack);
  const task = await client.call("GET /tasks/:id", { params: { id: name } }).catch(ignoreStatus(404));
  if (task && !scope.has("service", task.ServiceID)) throw scope.refusal(`task ${name}`);
  return task?.ID;
}

/** Resolves a container on this node. Throws if it belongs to another stack. */
async function resolveContainer(client: Client, scope: Scope, name: string): Promise<string | undefined> {
  // A service name such as `db` may also be a container id prefix; the service takes precedence.
  if (scope.find("service", name)) return undefined;
  const found = await client
    .call("GET /containers/:id/json", { params: { id: name } })
    .catch(ignoreStatus(404));
  const owner = found?.Config.Labels?.[STACK_LABEL] ?? scope.stack;
  if (owner !== scope.stack) throw scope.refusal(`container ${name}`, owner);
  return found && name;
}

/** Whether HOST or HOST/PATH matches any route. Throws if a match belongs to another stack. */
async function checkRoutes(client: Client, scope: Scope, name: string): Promise<boolean> {
  const [, written = "", path = ""] = /^(?:\w+:\/\/)?([^/]*)(.*)$/s.exec(name) ?? [];
  const host = hostName(written) ?? written;
  const all = await client.call("GET /creel/routes");
  const hostRoutes =
    [host, host.replace(/^[^.]*/, "*"), "*"]
      .map((pattern) => all.filter(({ Host }) => Host === pattern))
      .find((routes) => routes.length > 0) ?? [];
  const exact = hostRoutes.filter(({ Path }) => path !== "" && Path === path);
  const other = (exact.length > 0 ? exact : hostRoutes).find(
    ({ ServiceID }) => !scope.has("service", ServiceID),
  );
  if (other) throw scope.refusal(`route ${other.ID}`, scope.find("service", other.ServiceID)?.Stack);
  return hostRoutes.length > 0;
}

/** Resolves a name of any kind, preferring the environment's objects. Names outside all stacks, such as nodes, are unchanged. */
async function resolveAnyKind(client: Client, scope: Scope, name: string): Promise<string> {
  if (name === scope.stack) return name;
  const isHost = (await client.call("GET /creel/routes")).some(
    ({ Host, ID }) => Host === name || ID === name,
  );
  if (isHost) return await resolveName(client, scope, "route", name, "use");
  const service = ownService(scope, name);
  if (service !== undefined) return service;
  for (const kind of ["volume", "network", "secret", "config"] as const) {
    const full = scope.expand(kind, name);
    if (scope.find(kind, full) && scope.has(kind, full)) return full;
  }
  if (scope.objects.some(({ Stack }) => Stack === name)) throw scope.refusal(`stack ${name}`);
  const other = scope.objects.find(
    ({ Name, ID, Relation }) => Relation === "foreign" && [Name, ID].includes(name),
  );
  if (other) throw scope.refusal(`${other.Kind} ${name}`, other.Stack);
  return (await serviceOrTask(client, scope, name)) ?? name;
}
