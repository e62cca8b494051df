import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";

interface AddressOptions {
  dataPathAddr?: string;
  manager?: string;
}

/** `creel node set-address` */
export function setAddress(command: Command, bind: Bind): void {
  command
    .argument("[address]", "an IPv4 address, or an interface, whose address the node then follows")
    .option("--data-path-addr <address>", "address for the traffic between containers")
    .option("--manager <host:port>", "where a manager is, if none has kept its address")
    .addHelpText("after", "\nRun it on the node itself. Its containers go on.")
    .action(
      bind(async ({ client, print, warn }: Context, address: string | undefined, o: AddressOptions) => {
        const { Addr, IsLocal } = await client.call("POST /creel/address", {
          body: {
            AdvertiseAddr: address ?? "",
            DataPathAddr: o.dataPathAddr ?? "",
            RemoteAddrs: o.manager ? [o.manager] : [],
          },
        });
        print(`This node is connected, at ${Addr}.`);
        if (!IsLocal)
          warn(
            `Its machine does not have ${Addr}. Unless NAT translates it, other nodes cannot reach this one: set another address.`,
          );
      }),
    );
  examples(command, "creel node set-address eth0", "creel -H ssh://root@b node set-address 10.0.0.12");
}
