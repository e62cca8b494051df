import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../command.ts";
import type { Context } from "../context.ts";
import { hasStatus } from "../error.ts";
import { type InspectOptions, inspectEach, inspectOptions } from "../output/inspect.ts";

const ROUTES_BY_KIND = {
  container: "GET /containers/:id/json",
  image: "GET /images/*name/json",
  volume: "GET /volumes/:name",
  network: "GET /networks/:id",
  node: "GET /nodes/:id",
  service: "GET /services/:id",
  secret: "GET /secrets/:id",
  config: "GET /configs/:id",
  task: "GET /tasks/:id",
  plugin: "GET /plugins/*name/json",
} as const;
type Kind = keyof typeof ROUTES_BY_KIND;

/** `creel inspect`: the first object of any kind with that name. */
export function inspect(command: Command, bind: Bind): void {
  inspectOptions(command.argument("<name...>"))
    .option("--type <kind>", `only ${Object.keys(ROUTES_BY_KIND).join(", ")}`)
    .option("-s, --size", "show the sizes of containers")
    .action(
      bind(async (context: Context, names: string[], o: InspectOptions & { type?: Kind; size?: boolean }) => {
        if (o.type !== undefined && !Object.hasOwn(ROUTES_BY_KIND, o.type))
          throw invalid(
            `"${o.type}" is not a valid value for --type: use one of ${Object.keys(ROUTES_BY_KIND).join(", ")}`,
          );
        const kinds = o.type === undefined ? (Object.keys(ROUTES_BY_KIND) as Kind[]) : [o.type];
        await inspectEach(context, names, o, (name) => findObject(context, name, kinds, o.size));
      }),
    );
  examples(command, "creel inspect web", "creel inspect --type service -f '{{json .Spec.Mode}}' web");
}

async function findObject(
  { client }: Context,
  name: string,
  kinds: Kind[],
  size: boolean | undefined,
): Promise<unknown> {
  const params = { id: name, name };
  for (const kind of kinds) {
    try {
      if (kind === "container") return await client.call(ROUTES_BY_KIND[kind], { params, query: { size } });
      return await client.call(ROUTES_BY_KIND[kind], { params });
    } catch (error) {
      // 503: this node is not a manager, so it cannot look up services, nodes or tasks.
      if (!hasStatus(error, 404, 503)) throw error;
    }
  }
  throw invalid(`No such object: ${name}`);
}
