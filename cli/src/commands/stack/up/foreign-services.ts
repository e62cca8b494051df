import { factsIn } from "@creel/shared/service-facts";
import { STACK_LABEL } from "@creel/shared/stack";
import { JOINING_KEYS, referencedService } from "../../../compose/dependencies.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import { originOf } from "../../../compose/problems.ts";
import type { Context } from "../../../context.ts";

/** Resolves each `container:NAME` that points outside this stack to the service with that name or `container_name`. */
export async function foreignServices(
  { client, warn }: Context,
  stack: string,
  { model, positions, ignored }: LoadedStack,
): Promise<Map<string, string>> {
  const wanted = Object.entries(model.services)
    .flatMap(([key, service]) =>
      JOINING_KEYS.map((kind) => [`services.${key}.${kind}`, service[kind] ?? ""] as const),
    )
    .filter(
      ([, mode]) => mode.startsWith("container:") && referencedService(mode, model.services) === undefined,
    );
  const all = wanted.length > 0 ? await client.call("GET /services") : [];
  const others = all.map(({ Spec }) => Spec).filter(({ Labels }) => Labels?.[STACK_LABEL] !== stack);
  const owners = wanted.length > 0 ? await client.call("GET /creel/owners") : [];
  const found = new Map<string, string>();
  for (const [path, mode] of wanted) {
    const name = mode.slice("container:".length);
    // A container_name belongs to the first stack that used it.
    const owner = owners.find(({ Kind, Name }) => Kind === "container-name" && Name === name);
    const named = others.filter(({ Name, Labels }) =>
      owner
        ? (factsIn(Labels).containerName ?? Name) === name && (Labels?.[STACK_LABEL] ?? "") === owner.Stack
        : Name === name || factsIn(Labels).containerName === name,
    );
    if (named.length === 1) found.set(mode, named[0]!.Name);
    else {
      const cause = `${named.length || "no"} services have the name or container_name ${name}`;
      const text = `${originOf(path, positions)}: ${path} is ignored, so the task gets its own namespace: ${cause}`;
      ignored.set(path, text);
      warn(text);
    }
  }
  return found;
}
