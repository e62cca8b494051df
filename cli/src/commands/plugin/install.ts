import type { ClusterPlugin, Privilege } from "@creel/shared/api/plugins";
import { invalid } from "@creel/shared/errors";
import { fullName } from "@creel/shared/image-reference";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { polled, until } from "../../live/follow.ts";
import { showTransfer } from "../../output/transfer.ts";
import { confirm } from "../../prompt.ts";
import { clientWithAuth } from "../image/pull.ts";

const INSTALL_TIMEOUT_MS = 30 * 60_000;

interface InstallOptions {
  alias?: string;
  disable?: boolean;
  cluster?: boolean;
  grantAllPermissions?: boolean;
}

function pullOptions(command: Command): Command {
  return command
    .option("--grant-all-permissions", "grant all requested privileges without prompting")
    .option("--disable-content-trust", "ignored; accepted for compatibility with Docker");
}

export function install(command: Command, bind: Bind): void {
  pullOptions(command.argument("<remote>").argument("[key=value...]", "settings"))
    .option("--alias <alias>", "local name for the plugin")
    .option("--disable", "do not enable the plugin after installing it")
    .option(
      "--cluster",
      "install on all current and future nodes, replacing any cluster plugin with this name",
    )
    .action(
      bind(async (context: Context, remote: string, settings: string[], o: InstallOptions) => {
        if (o.cluster && o.disable) throw invalid("--disable cannot be used with --cluster");
        const client = clientWithAuth(context, remote);
        const granted = await grantPrivileges(context, remote, o);
        if (o.cluster) {
          const body = { Remote: remote, Name: o.alias ?? null, Privileges: granted, Settings: settings };
          return waitForNodes(context, await client.call("POST /creel/plugins/install", { body }));
        }
        const stream = await client.open("POST /plugins/pull", {
          query: { remote, name: o.alias },
          body: granted,
        });
        await showTransfer(stream, process.stdout);
        const params = { name: String(stream.headers["docker-plugin-name"]) };
        try {
          if (settings.length > 0) await client.call("POST /plugins/*name/set", { params, body: settings });
          if (!o.disable) await client.call("POST /plugins/*name/enable", { params });
        } catch (error) {
          // Best-effort cleanup; the original error is rethrown.
          await client.call("DELETE /plugins/*name", { params }).catch(() => {});
          throw error;
        }
        context.print(`Installed plugin ${remote}`);
      }),
    );
  examples(
    command,
    "creel plugin install --alias rclone rclone/docker-volume-rclone:amd64",
    "creel plugin install --cluster --alias loki grafana/loki-docker-driver:3.5.0-amd64",
  );
}

export function upgrade(command: Command, bind: Bind): void {
  pullOptions(command.argument("<plugin>").argument("[remote]"))
    .option("--skip-remote-check", "do not prompt if the remote differs from the installed plugin's")
    .action(
      bind(
        async (
          context: Context,
          name: string,
          given: string | undefined,
          o: InstallOptions & { skipRemoteCheck?: boolean },
        ) => {
          const params = { name };
          const { Enabled, PluginReference: before = "" } = await context.client.call(
            "GET /plugins/*name/json",
            { params },
          );
          if (Enabled)
            throw invalid(
              `plugin ${name} must be disabled before upgrading: creel plugin disable -f ${name}`,
            );
          const remote = given ?? before;
          if (remote === "")
            throw invalid(`plugin ${name} was not pulled from a registry: specify the remote plugin`);
          if (!o.skipRemoteCheck && fullName(remote) !== before)
            await requireConfirmation(
              `Plugin ${name} was not installed from ${remote}.`,
              "--skip-remote-check",
            );
          const request = { params, query: { remote }, body: await grantPrivileges(context, remote, o) };
          await showTransfer(
            await clientWithAuth(context, remote).open("POST /plugins/*name/upgrade", request),
            process.stdout,
          );
          context.print(`Upgraded plugin ${name} to ${remote}`);
        },
      ),
    );
  examples(command, "creel plugin upgrade rclone");
}

/** Fetches the privileges that a plugin requests, and asks the user to grant them. */
async function grantPrivileges(context: Context, remote: string, o: InstallOptions): Promise<Privilege[]> {
  const privileges = await clientWithAuth(context, remote).call("GET /plugins/privileges", {
    query: { remote },
  });
  if (privileges.length === 0 || o.grantAllPermissions) return privileges;
  const lines = privileges.map(({ Name, Value }) => ` - ${Name}: ${JSON.stringify(Value)}\n`);
  await requireConfirmation(
    `Plugin ${remote} requests these privileges:\n${lines.join("")}It runs as root.`,
    "--grant-all-permissions",
  );
  return privileges;
}

async function requireConfirmation(warning: string, option: string): Promise<void> {
  if (!(await confirm(warning, option))) throw invalid("the plugin was not installed");
}

async function waitForNodes({ client, print }: Context, { Name }: ClusterPlugin): Promise<void> {
  const deadline = Date.now() + INSTALL_TIMEOUT_MS;
  const fetchNodes = async () => {
    const found = (await client.call("GET /creel/plugins")).find((plugin) => plugin.Name === Name);
    if (!found) throw invalid(`plugin ${Name} was removed from the cluster during installation`);
    return found.Nodes;
  };
  const nodes = await until(
    polled(fetchNodes),
    (all) => all.every(({ State }) => State !== "pending") || Date.now() > deadline,
  );
  for (const { Hostname, State, Error: why } of nodes)
    print(
      `${Hostname}: ${State === "down" ? "down; the plugin will be installed when it reconnects" : (why ?? State)}`,
    );
  if (nodes.some(({ State }) => State === "failed" || State === "pending"))
    throw invalid(
      `plugin ${Name} is not installed on every node yet. The nodes keep retrying: see creel plugin ls --cluster`,
    );
  print(`Installed plugin ${Name} on the cluster`);
}
