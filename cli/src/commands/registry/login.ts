import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type AuthConfig, Credentials, HUB, serverName } from "../../config/credentials.ts";
import type { Context } from "../../context.ts";
import { prompt } from "../../prompt.ts";
import { readText } from "../../rest/client.ts";

interface LoginOptions {
  username?: string;
  password?: string;
  passwordStdin?: boolean;
}

/** `creel login` */
export function login(command: Command, bind: Bind): void {
  command
    .argument("[server]")
    .option("-u, --username <name>", "username")
    .option("-p, --password <password>", "password or access token (visible to other users of this machine)")
    .option("--password-stdin", "read the password from stdin")
    .action(
      bind(async (context: Context, address: string | undefined, o: LoginOptions) => {
        const server = serverName(address ?? "");
        const credentials = new Credentials();
        const stored = o.username === undefined && !o.passwordStdin ? credentials.find(server) : undefined;
        const auth = stored && !o.password ? stored : await promptCredentials(server, o, stored);
        const reply = await context.client.call("POST /auth", {
          body: {
            ...auth,
            serveraddress: server,
          },
        });
        const { IdentityToken: identitytoken } = reply;
        const helper = credentials.save(server, identitytoken ? { ...auth, identitytoken } : auth);
        if (helper === "")
          context.warn(
            `The password is stored unencrypted in ${credentials.file}; configure a credential helper (credsStore) to protect it.`,
          );
        context.print(reply.Status);
      }),
    );
  examples(
    command,
    "creel login",
    "creel login -u me --password-stdin registry.example.com:5000 < password.txt",
  );
}

/** `creel logout` */
export function logout(command: Command, bind: Bind): void {
  command.argument("[server]").action(
    bind((context: Context, address: string | undefined) => {
      const server = serverName(address ?? "");
      const wasKnown = new Credentials().remove(server);
      context.print(wasKnown ? `Removing login credentials for ${server}` : `Not logged in to ${server}`);
    }),
  );
  examples(command, "creel logout", "creel logout registry.example.com:5000");
}

async function promptCredentials(server: string, o: LoginOptions, stored?: AuthConfig): Promise<AuthConfig> {
  if (o.passwordStdin) {
    if (o.password !== undefined) throw invalid("--password and --password-stdin are mutually exclusive");
    if (o.username === undefined) throw invalid("Must provide --username with --password-stdin");
    return { username: o.username, password: (await readText(process.stdin)).replace(/\r?\n$/, "") };
  }
  const username =
    o.username ?? stored?.username ?? (await promptOnTerminal(`Username for ${displayName(server)}: `));
  const password = o.password ?? (await promptOnTerminal("Password: ", true));
  if (username === "" || password === "") throw invalid("username and password are required");
  return { username, password };
}

const displayName = (server: string) => (server === HUB ? "Docker Hub" : server);

function promptOnTerminal(question: string, isSecret = false): Promise<string> {
  if (!process.stdin.isTTY)
    throw invalid("cannot prompt for credentials without a terminal: use -u and --password-stdin");
  return prompt(question, isSecret);
}
