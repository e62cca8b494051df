import { EnvChangeSchema } from "@creel/shared/api/stack-env";
import { STACK_ENV } from "@creel/shared/kinds/stack-env";
import { callerOf } from "../access/access.ts";
import type { ApiContext } from "../context.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { fromMillis } from "../http/time.ts";
import { bodyOf } from "../schema/body.ts";

const readChange = bodyOf(EnvChangeSchema);

/** The values of `creel env`, which the cluster stores for stacks. */
export function stackEnvHandlers(rest: RestTable, { cluster }: ApiContext): void {
  rest.add("GET /creel/env", "read:stack", async ({ query }) => {
    const wanted = text(query, "stack");
    return (await cluster.view({ linearizable: true }))
      .of(STACK_ENV)
      .list()
      .filter(({ stack }) => wanted === "" || stack === wanted)
      .sort((a, b) => (a.id < b.id ? -1 : 1))
      .map(({ stack, name, author, meta }) => ({
        Stack: stack,
        Name: name,
        UpdatedAt: fromMillis(meta.updatedAt),
        Author: author,
      }));
  });

  rest.add("POST /creel/stacks/:name/env", "deploy:stack", async (request, reply) => {
    const body = readChange(request.body);
    const value = {
      stack: request.params.name,
      author: callerOf(request).name || (body.Author ?? "").replace(/\p{C}/gu, ""),
      set: (body.Set ?? []).map(({ Name, Value }) => ({ name: Name, value: Value })),
      remove: body.Remove ?? [],
    };
    await cluster.control({ kind: { $case: "changeStackEnv", value } });
    return reply.code(204).send();
  });
}
