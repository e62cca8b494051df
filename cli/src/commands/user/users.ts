import { generateKeyPairSync } from "node:crypto";
import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import { type Grants, ROLES, type User, type UserCredentials } from "@creel/shared/api/users";
import { invalid } from "@creel/shared/errors";
import { type Command, InvalidArgumentError, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import { packContext } from "../../config/context-archive.ts";
import { withHosts } from "../../config/contexts.ts";
import { writeAtomically } from "../../config/files.ts";
import { type Context, forEachName } from "../../context.ts";
import { fileErrorText } from "../../error.ts";
import { collect, parseDuration } from "../../options/values.ts";
import { ago, humanDuration } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import { externalManagerAddresses } from "./addresses.ts";
import { type GrantOptions, grantOptions, grantsOf } from "./grants.ts";
import { warnOfUnreachableManagers } from "./unreachable-managers.ts";

interface AddOptions extends GrantOptions {
  role: string;
  output?: string;
  expires?: number;
  address?: string[];
  replace?: boolean;
}

/** `creel user add` */
export function add(command: Command, bind: Bind): void {
  command
    .argument("<name>")
    .addOption(new Option("--role <role>", "role of the user").choices(ROLES).makeOptionMandatory());
  grantOptions(command)
    .option("-o, --output <file>", "context file to write; - for stdout (default: NAME.context)")
    .option(
      "--expires <duration>",
      "lifetime of the certificate, such as 12h or 90d (default: 365d)",
      parseLifetimeSeconds,
    )
    .option(
      "--address <host[:port]>",
      "manager address for the user, repeatable (default: the managers' public SSH and advertised addresses)",
      collect,
    )
    .option("--replace", "replace an existing user and invalidate their old context file")
    .action(bind(addUser));
  examples(
    command,
    "creel user add ci --role deployer --stack shop --output ci.context",
    "creel user add anna --role viewer --expires 90d --address cluster.example.com",
  );
}

async function addUser(context: Context, name: string, o: AddOptions): Promise<void> {
  const { client, print, warn } = context;
  const path = o.output ?? `${name}.context`;
  if (path !== "-") checkWritable(path, o.replace ?? false);
  else if (process.stdout.isTTY)
    throw invalid("the context file is an archive: redirect the output, or specify a file");
  const { publicKey, privateKey } = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  if (grantsOf(o)) await requireSupportedRelease(client);
  const before = o.replace
    ? (await client.call("GET /creel/users")).find(({ Name }) => Name === name)
    : undefined;
  const user = await client.call("POST /creel/users", {
    body: {
      Name: name,
      Role: o.role,
      Stacks: o.stack,
      Grants: grantsOf(o),
      PublicKey: publicKey,
      LifetimeSeconds: o.expires,
      Addresses: o.address ?? (await externalManagerAddresses(client)),
      Replace: o.replace,
    },
  });
  const lost = Object.entries<string[]>({ ...before?.Grants }).flatMap(([kind, all]) =>
    all.filter((each) => !user.Grants?.[kind as keyof Grants].includes(each)),
  );
  if (lost.length > 0) warn(`WARNING: ${name} loses the grants of ${lost.join(", ")}: see creel user grant`);
  const file = await contextFile(user, privateKey);
  if (path === "-") return void process.stdout.write(file);
  try {
    writeAtomically(path, file, 0o600);
  } catch (error) {
    throw invalid(
      `${name} was added, but ${path} was not written: ${(error as Error).message}: add them again with --replace`,
    );
  }
  print(`Added ${name} as ${describeRole(user)}, until ${user.ExpiresAt.slice(0, 10)}.`);
  print(`${path} contains their private key: treat it like a password. They can import it with`);
  print(`  creel context import NAME ${path}    (or docker context import)`);
  warn(`They must be able to reach one of: ${user.Hosts.join(", ")}`);
  if (before) await warnOfUnreachableManagers(context);
}

function checkWritable(path: string, replace: boolean): void {
  if (existsSync(path) && !replace)
    throw invalid(`${path} already exists: choose another file with --output, or use --replace`);
  try {
    accessSync(dirname(path), constants.W_OK);
  } catch (error) {
    throw invalid(`cannot write ${path}: ${fileErrorText(error)}`);
  }
}

/** Builds an archive in the format of `docker context export`. Docker's client uses only the first manager address. */
function contextFile(user: UserCredentials, key: string): Promise<Buffer> {
  const context = {
    Name: user.Name,
    Metadata: { Description: `${user.Name}, ${describeRole(user)}` },
    Endpoints: {},
  };
  const tls = {
    ca: Buffer.from(user.CACertificate),
    cert: Buffer.from(user.Certificate),
    key: Buffer.from(key),
  };
  return packContext(withHosts(context, user.Hosts), tls);
}

function describeRole({ Role, Stacks }: User): string {
  return Stacks.length > 0 ? `${Role} of ${Stacks.join(", ")}` : Role;
}

function parseLifetimeSeconds(text: string): number {
  const days = /^(\d{1,5})d$/.exec(text)?.[1];
  const value = days === undefined ? Math.floor(parseDuration(text) / 1e9) : Number(days) * 86_400;
  if (value < 1) throw new InvalidArgumentError("expected a duration of at least one second (12h, 90d)");
  return value;
}

const view: ListView<User> = {
  fields: {
    Name: (user) => user.Name,
    Role: (user) => user.Role,
    Stacks: (user) => user.Stacks.join(","),
    CreatedAt: (user) => ago(user.CreatedAt),
    ExpiresAt: (user) => user.ExpiresAt,
    Expires: ({ ExpiresAt }) => {
      const left = Date.parse(ExpiresAt) - Date.now();
      return left > 0 ? `in ${humanDuration(left).toLowerCase()}` : "expired";
    },
  },
  headings: { CreatedAt: "CREATED" },
  columns: ["Name", "Role", "Stacks", "CreatedAt", "Expires"],
  quiet: "Name",
};

/** `creel user ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command, { trunc: false, quiet: "print only names" }).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      for (const line of await formatList(await client.call("GET /creel/users"), view, o)) print(line);
    }),
  );
  examples(command, "creel user ls", "creel user ls --format '{{.Name}} {{.ExpiresAt}}'");
}

/** `creel user rm` */
export function rm(command: Command, bind: Bind): void {
  command.argument("<name...>").action(
    bind((context: Context, names: string[]) =>
      forEachName(context, names, async (name) => {
        await context.client.call("DELETE /creel/users/:name", { params: { name } });
        await warnOfUnreachableManagers(context);
        return name;
      }),
    ),
  );
  examples(command, "creel user rm ci");
}
