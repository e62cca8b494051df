import { isIP, isIPv4, isIPv6 } from "node:net";
import { isMacAddress } from "@creel/shared/interface-options";
import type { NetworkUse } from "../model.ts";
import {
  checked,
  dictOf,
  keyValueMap,
  lenient,
  list,
  namesIn,
  number,
  object,
  optional,
  type Reader,
  scalarText,
  text,
} from "./schema.ts";

const validatedText = (isValid: (value: string) => unknown, expected: string): Reader<string> =>
  optional(checked(scalarText, (value) => (isValid(value) ? undefined : `"${value}" is not ${expected}`)));

/** The key `mac_address`, of a service or of one of its networks. */
export const macAddress = validatedText(isMacAddress, "a unicast MAC address (02:42:ac:11:65:43)");

const networkUse = object<NetworkUse>({
  aliases: list(text),
  driver_opts: keyValueMap(""),
  ...lenient({
    ipv4_address: validatedText(isIPv4, "an IPv4 address"),
    ipv6_address: validatedText(isIPv6, "an IPv6 address"),
    link_local_ips: list(validatedText(isIP, "an IP address")),
    mac_address: macAddress,
    interface_name: validatedText(
      (name) => /^(?!lo$)\w[\w.-]{0,14}$/.test(name),
      "a name of up to 15 letters and digits, other than lo",
    ),
    priority: number,
    gw_priority: number,
  }),
});

/** The key `networks` of a service: a list of names, or a mapping. */
export const networks: Reader<Record<string, NetworkUse>> = (node, scope) =>
  node.kind === "dict" ? dictOf(networkUse, () => ({}))(node, scope) : namesIn(node, scope);
