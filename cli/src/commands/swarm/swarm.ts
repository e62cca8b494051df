import { invalid } from "@creel/shared/errors";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { parseDuration, parseWholeNumber } from "../../options/values.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import { autolockText } from "./lock.ts";
import { type ClusterSettings, settingOptions, withSettings } from "./settings.ts";

interface AddressOptions {
  advertiseAddr: string;
  listenAddr: string;
  dataPathAddr: string;
  availability: string;
}

interface InitOptions extends AddressOptions, ClusterSettings {
  dataPathPort: number;
  forceNewCluster?: boolean;
}

function addressOptions(command: Command): Command {
  return command
    .option("--advertise-addr <address>", "address advertised to other nodes", "")
    .option("--listen-addr <address>", "listen address", "0.0.0.0:2377")
    .option("--data-path-addr <address>", "address for overlay network traffic", "")
    .addOption(
      new Option(
        "--availability <state>",
        "active accepts tasks, pause accepts no new ones, drain moves them away",
      )
        .choices(["active", "pause", "drain"])
        .default("active"),
    );
}

export function init(command: Command, bind: Bind): void {
  settingOptions(addressOptions(command))
    .option("--data-path-port <port>", "UDP port for overlay network traffic", parseWholeNumber, 0)
    .option("--force-new-cluster", "create a single-manager cluster from this manager's state")
    .action(bind(initCluster));
  examples(command, "creel swarm init", "creel swarm init --advertise-addr 10.0.0.1");
}

export function join(command: Command, bind: Bind): void {
  addressOptions(command.argument("<host:port>"))
    .requiredOption("--token <token>", "join token for workers or managers")
    .action(bind(joinCluster));
  examples(command, "creel swarm join --token SWMTKN-1-… 10.0.0.1:2377");
}

export function joinToken(command: Command, bind: Bind): void {
  command
    .argument("<worker|manager>")
    .option("-q, --quiet", "print only the token")
    .option("--rotate", "generate a new one and invalidate the old one")
    .option(
      "--ttl <duration>",
      "with --rotate: validity period of the new token (default: unlimited)",
      parseDuration,
    )
    .action(bind(showToken));
  examples(command, "creel swarm join-token worker", "creel swarm join-token --rotate --ttl 2h manager");
}

export function leave(command: Command, bind: Bind): void {
  command.option("-f, --force", "leave even if this node is a manager").action(
    bind(async ({ client, print }: Context, o: { force?: boolean }) => {
      await client.call("POST /swarm/leave", { query: { force: o.force } });
      print("Node left the swarm.");
    }),
  );
  examples(command, "creel swarm leave");
}

async function initCluster({ client, print }: Context, o: InitOptions): Promise<void> {
  if (o.encryptTraffic) await requireSupportedRelease(client);
  const id = await client.call("POST /swarm/init", {
    body: {
      ListenAddr: o.listenAddr,
      AdvertiseAddr: o.advertiseAddr,
      DataPathAddr: o.dataPathAddr,
      DataPathPort: o.dataPathPort,
      DefaultAddrPool: o.defaultAddrPool ?? null,
      SubnetSize: o.defaultAddrPoolMaskLength ?? 0,
      Availability: o.availability,
      ForceNewCluster: o.forceNewCluster ?? false,
      AutoLockManagers: o.autolock ?? false,
      Spec: withSettings({}, o),
    },
  });
  print(`Swarm initialized: current node (${id}) is now a manager.\n`);
  const { JoinTokens } = await client.call("GET /swarm");
  print("To add a worker to this swarm, run the following command:\n");
  print(`    creel swarm join --token ${JoinTokens.Worker} ${await managerAddr(client)}\n`);
  print("To add a manager to this swarm, run 'creel swarm join-token manager' and follow the instructions.");
  if (o.autolock) print(`\n${autolockText((await client.call("GET /swarm/unlockkey")).UnlockKey)}`);
}

async function joinCluster(
  { client, print }: Context,
  remote: string,
  o: AddressOptions & { token: string },
): Promise<void> {
  await client.call("POST /swarm/join", {
    body: {
      ListenAddr: o.listenAddr,
      AdvertiseAddr: o.advertiseAddr,
      DataPathAddr: o.dataPathAddr,
      RemoteAddrs: [remote],
      JoinToken: o.token,
      Availability: o.availability,
    },
  });
  const { Swarm } = await client.call("GET /info");
  print(`This node joined a swarm as a ${Swarm.ControlAvailable ? "manager" : "worker"}.`);
}

async function showToken(
  { client, print }: Context,
  role: string,
  o: { quiet?: boolean; rotate?: boolean; ttl?: number },
): Promise<void> {
  if (role !== "worker" && role !== "manager") throw invalid(`unknown role ${role}: use worker or manager`);
  if (o.ttl !== undefined && !o.rotate) throw invalid("--ttl can only be used with --rotate");
  const key = role === "worker" ? "Worker" : "Manager";
  if (o.rotate) {
    const { Version, Spec } = await client.call("GET /swarm");
    const tokenTTL = o.ttl === undefined ? undefined : Math.ceil(o.ttl / 1e9);
    const query = { version: Version.Index, [`rotate${key}Token`]: true, tokenTTL };
    await client.call("POST /swarm/update", { query, body: Spec });
    if (!o.quiet) print(`Successfully rotated ${role} join token.\n`);
  }
  const { JoinTokens } = await client.call("GET /swarm");
  if (o.quiet) return print(JoinTokens[key]);
  print(`To add a ${role} to this swarm, run the following command:\n`);
  print(`    creel swarm join --token ${JoinTokens[key]} ${await managerAddr(client)}\n`);
  const expires = JoinTokens[`${key}ExpiresAt`];
  if (expires === undefined) return;
  if (Date.parse(expires) > Date.now()) print(`The token is valid until ${expires}.`);
  else print(`The token expired at ${expires}: create a new one with --rotate.`);
}

async function managerAddr(client: Context["client"]): Promise<string> {
  const { Swarm } = await client.call("GET /info");
  const self = Swarm.RemoteManagers?.find((manager) => manager.NodeID === Swarm.NodeID);
  return self?.Addr ?? `${Swarm.NodeAddr}:2377`;
}
