import type { Grants, User } from "@creel/shared/api/users";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { environmentOption } from "../../environments/option.ts";
import { collect } from "../../options/values.ts";
import { type InspectOptions, inspectEach, inspectOptions } from "../../output/inspect.ts";
import { warnOfUnreachableManagers } from "./unreachable-managers.ts";

export type GrantOptions = Partial<
  Record<"stack" | "image" | "path" | "capability" | "hostname" | "volume", string[]>
>;

/** Adds the options that name a deployer's stacks and grants. Each can be given several times. */
export function grantOptions(command: Command): Command {
  return command
    .option(
      "--stack <name>",
      "stack the deployer can change, or a pattern such as 'shop-pr-*' (repeatable)",
      collect,
    )
    .option(
      "--image <name>",
      "image the deployer can build, tag, load, pull and push, such as acme/shop or 'acme/shop/*'",
      collect,
    )
    .option("--path <path[:ro]>", "host path the deployer's services can mount", collect)
    .option("--capability <name>", "capability the deployer's services can add, such as IPC_LOCK", collect)
    .option(
      "--hostname <name>",
      "hostname reserved for the deployer's routes, such as '*.shop.example.com'",
      collect,
    )
    .option(
      "--volume <name[:ro]>",
      "volume the deployer's services can mount: an admin's, another stack's, or one with a driver",
      collect,
    );
}

/** The grants in the options; undefined if there is none. */
export function grantsOf(o: GrantOptions): Partial<Grants> | undefined {
  const grants = {
    Images: o.image,
    Paths: o.path,
    Capabilities: o.capability,
    Hostnames: o.hostname,
    Volumes: o.volume,
  };
  return Object.values(grants).some(Boolean) ? grants : undefined;
}

/** `creel user grant` */
export function grant(command: Command, bind: Bind): void {
  grantOptions(command.argument("<name>")).action(bind(changeGrants("Add")));
  examples(
    command,
    "creel user grant ci --image acme/shop --path /srv/media:ro",
    "creel user grant ci --stack 'shop-pr-*'",
  );
}

/** `creel user revoke` */
export function revoke(command: Command, bind: Bind): void {
  grantOptions(command.argument("<name>")).action(bind(changeGrants("Remove")));
  examples(command, "creel user revoke ci --path /srv/media:ro");
}

function changeGrants(operation: "Add" | "Remove") {
  return async (context: Context, name: string, o: GrantOptions): Promise<void> => {
    const { client, print } = context;
    const grants = grantsOf(o);
    if (!grants && !o.stack)
      throw invalid("specify --stack, --image, --path, --capability, --hostname or --volume");
    const body = { [operation]: { ...grants, Stacks: o.stack } };
    print(describe(await client.call("POST /creel/users/:name/grants", { params: { name }, body })));
    if (operation === "Remove") await warnOfUnreachableManagers(context);
  };
}

/** `creel user inspect` */
export function inspect(command: Command, bind: Bind): void {
  environmentOption(command);
  inspectOptions(command.argument("<name...>")).action(
    bind(async (context: Context, names: string[], o: InspectOptions) => {
      const find = (name: string) => context.client.call("GET /creel/users/:name", { params: { name } });
      if (!o.pretty || o.format !== undefined) return await inspectEach(context, names, o, find);
      context.print((await Promise.all(names.map(find))).map(describe).join("\n\n"));
    }),
  );
  examples(command, "creel user inspect --pretty ci");
}

const ROLE_RIGHTS: Record<User["Role"], string> = {
  viewer: "can list, inspect and read logs",
  deployer: "can list and inspect, and build, deploy and exec in their stacks",
  admin: "has full access",
};

function describe({ Name, Role, Stacks, Grants: granted, ExpiresAt }: User): string {
  const ownImages = Stacks.flatMap((stack) => [stack.toLowerCase(), `${stack.toLowerCase()}_NAME`]);
  const rows: [string, string[] | undefined][] = [
    ["Name", [Name]],
    ["Role", [`${Role}: ${ROLE_RIGHTS[Role]}`]],
    ["Expires", [ExpiresAt.slice(0, 10)]],
    ["Stacks", Stacks],
    [
      "Own images",
      ownImages.length > 0 ? [...ownImages, "and other unused names that start with a stack name"] : [],
    ],
    ...Object.entries<string[]>({ ...granted }),
  ];
  return rows
    .flatMap(([name, values]) => (values?.length ? `${`${name}:`.padEnd(14)}${values.join(", ")}` : []))
    .join("\n");
}
