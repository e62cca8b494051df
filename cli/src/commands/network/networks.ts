import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { hasStatus } from "../../error.ts";
import { type AddressOptions, requestedAddresses } from "../../options/addresses.ts";
import { keyValues } from "../../options/key-values.ts";
import { collect, parseInteger } from "../../options/values.ts";
import { type InspectOptions, inspectEach, inspectOptions } from "../../output/inspect.ts";
import { definePrune } from "../prune.ts";

interface CreateOptions {
  driver?: string;
  subnet?: string[];
  gateway?: string[];
  ipRange?: string[];
  auxAddress?: string[];
  ipamDriver: string;
  ipamOpt?: string[];
  scope?: string;
  configOnly?: boolean;
  configFrom?: string;
  label?: string[];
  opt?: string[];
  attachable?: boolean;
  internal?: boolean;
  ingress?: boolean;
  ipv4?: boolean;
  ipv6?: boolean;
}

export function create(command: Command, bind: Bind): void {
  command
    .argument("<name>")
    .option("-d, --driver <driver>", "network driver: bridge, macvlan or overlay", "bridge")
    .option("--subnet <cidr>", "subnet", collect)
    .option("--gateway <address>", "gateway address", collect)
    .option("--ip-range <cidr>", "allocate container addresses from this range", collect)
    .option("--aux-address <name=address>", "reserve an auxiliary address", collect)
    .option("--scope <scope>", "network scope: local or swarm")
    .option("--config-only", "not supported by creeld")
    .option("--config-from <network>", "not supported by creeld")
    .option("--ipam-driver <driver>", "IP address management (IPAM) driver", "default")
    .option("--ipam-opt <key=value>", "IPAM driver option", collect)
    .option("--label <key=value>", "label", collect)
    .option("-o, --opt <key=value>", "driver option", collect)
    .option("--ipv6", "enable IPv6")
    .option("--ipv4", "enable IPv4 (the default); disable with --ipv4=false")
    .option("--attachable", "allow standalone containers to connect")
    .option("--internal", "do not allow access to external networks")
    .option("--ingress", "create the ingress (routing mesh) network")
    .action(bind(createNetwork));
  examples(
    command,
    "creel network create -d overlay --attachable app",
    "creel network create --subnet 10.9.0.0/24 back",
  );
}

async function createNetwork(
  { client, print, warn }: Context,
  name: string,
  o: CreateOptions,
): Promise<void> {
  const config = (o.subnet ?? []).map((subnet) => {
    const ofFamily = (address: string) => address.includes(":") === subnet.includes(":");
    const auxiliary = Object.entries(keyValues(o.auxAddress)).filter(([, address]) => ofFamily(address));
    return {
      Subnet: subnet,
      Gateway: o.gateway?.find(ofFamily),
      IPRange: o.ipRange?.find(ofFamily),
      ...(auxiliary.length > 0 && { AuxiliaryAddresses: Object.fromEntries(auxiliary) }),
    };
  });
  const used = config.flatMap((each) => [
    each.Gateway,
    each.IPRange,
    ...Object.values(each.AuxiliaryAddresses ?? {}),
  ]);
  const given = {
    gateway: o.gateway,
    "ip-range": o.ipRange,
    "aux-address": Object.values(keyValues(o.auxAddress)),
  };
  for (const [option, values = []] of Object.entries(given))
    for (const value of values.filter((each) => !used.includes(each)))
      warn(`WARNING: --${option} ${value} has no effect: it needs a --subnet of its own address family`);
  const { Id, Warning } = await client.call("POST /networks/create", {
    body: {
      Name: name,
      Driver: o.driver,
      Attachable: o.attachable ?? false,
      Internal: o.internal ?? false,
      Ingress: o.ingress ?? false,
      Scope: o.scope,
      ConfigOnly: o.configOnly,
      ConfigFrom: o.configFrom === undefined ? undefined : { Network: o.configFrom },
      EnableIPv4: o.ipv4,
      EnableIPv6: o.ipv6,
      Labels: keyValues(o.label),
      Options: keyValues(o.opt),
      IPAM: { Driver: o.ipamDriver, Config: config, ...(o.ipamOpt && { Options: keyValues(o.ipamOpt) }) },
    },
  });
  if (Warning) warn(`WARNING: ${Warning}`);
  print(Id);
}

export function inspect(command: Command, bind: Bind): void {
  inspectOptions(command.argument("<network...>"))
    .option("-v, --verbose", "include services and their tasks")
    .action(
      bind((context: Context, names: string[], o: InspectOptions & { verbose?: boolean }) =>
        inspectEach(context, names, o, (name) =>
          context.client.call("GET /networks/:id", { params: { id: name }, query: { verbose: o.verbose } }),
        ),
      ),
    );
  examples(
    command,
    "creel network inspect app",
    "creel network inspect -f '{{(index .IPAM.Config 0).Subnet}}' app",
  );
}

export function rm(command: Command, bind: Bind): void {
  command
    .argument("<network...>")
    .option("-f, --force", "ignore networks that do not exist")
    .action(
      bind((context: Context, names: string[], o: { force?: boolean }) =>
        forEachName(context, names, async (name) => {
          try {
            await context.client.call("DELETE /networks/:id", { params: { id: name } });
            return name;
          } catch (error) {
            if (!o.force || !hasStatus(error, 404)) throw error;
            return undefined;
          }
        }),
      ),
    );
  examples(command, "creel network rm app");
}

export function connect(command: Command, bind: Bind): void {
  command
    .argument("<network>")
    .argument("<container>")
    .option("--alias <name>", "add a network alias for the container", collect)
    .option("--link <container[:alias]>", "add a link to another container", collect)
    .option("--ip <address>", "IPv4 address on the network")
    .option("--ip6 <address>", "IPv6 address on the network")
    .option("--driver-opt <key=value>", "driver option for this endpoint", collect)
    .option("--gw-priority <n>", "gateway priority; the highest provides the default route", parseInteger)
    .option("--link-local-ip <address>", "link-local address on the network", collect)
    .action(
      bind(
        async (
          { client }: Context,
          network: string,
          container: string,
          o: AddressOptions & {
            alias?: string[];
            link?: string[];
            driverOpt?: string[];
            gwPriority?: number;
          },
        ) => {
          await client.call("POST /networks/:id/connect", {
            params: { id: network },
            body: {
              Container: container,
              EndpointConfig: {
                Aliases: o.alias ?? null,
                Links: o.link,
                DriverOpts: o.driverOpt && keyValues(o.driverOpt),
                GwPriority: o.gwPriority,
                IPAMConfig: requestedAddresses(o),
              },
            },
          });
        },
      ),
    );
  examples(command, "creel network connect --alias db back web");
}

export function disconnect(command: Command, bind: Bind): void {
  command
    .argument("<network>")
    .argument("<container>")
    .option("-f, --force", "disconnect even if the container is not running")
    .action(
      bind(async ({ client }: Context, network: string, container: string, o: { force?: boolean }) => {
        const body = { Container: container, Force: o.force ?? false };
        await client.call("POST /networks/:id/disconnect", { params: { id: network }, body });
      }),
    );
  examples(command, "creel network disconnect back web");
}

export function prune(command: Command, bind: Bind): void {
  definePrune(command, bind, {
    route: "POST /networks/prune",
    warning: "This removes the networks that no container uses.",
    filters: "label, until",
    removed: (reply) => reply.NetworksDeleted,
  });
}
