import { isWildcard } from "@creel/shared/host-ports";
import { parsePorts } from "../../options/ports.ts";
import type { Port } from "../model.ts";
import type { Node } from "../yaml/node.ts";
import { integer, object, oneOf, optional, type Reader, type Scope, text } from "./schema.ts";

const port = integer(1, 65535);
const longFormSchema = object<Port & { app_protocol?: string; name?: string }>(
  {
    target: port,
    published: optional(integer(0, 65535)),
    protocol: oneOf("tcp", "udp", "sctp"),
    mode: oneOf("ingress", "host"),
    host_ip: text,
    name: text,
    app_protocol: text,
  },
  { required: ["target"] },
);

/** Ports in short and long form. Ranges are expanded and duplicates are removed. */
export const ports: Reader<Port[]> = (node, scope) => {
  if (node.kind !== "list") return scope.fail(node, "must be a list");
  const all = node.items.flatMap((item, i) => scope.child(i, item.position).read(readPorts, item) as Port[]);
  const repeats = Map.groupBy(all, ({ host_ip, ...rest }) =>
    JSON.stringify([rest, isWildcard(host_ip) || host_ip]),
  );
  // Prefer `::` to `0.0.0.0`, because it covers both address families.
  return [...repeats.values()].map((same) => same.find(({ host_ip }) => host_ip !== "0.0.0.0") ?? same[0]);
};

function readPorts(node: Node, scope: Scope): Port[] {
  if (node.kind === "dict") return readLongForm(node, scope);
  if (node.kind !== "scalar" || node.value === null || node.source.includes("=")) {
    scope.fail(node, "must be a port, such as 8080:80, or a mapping");
    return [];
  }
  try {
    return parsePorts(node.source).map(({ target, published, protocol, hostIp }) => ({
      mode: "ingress",
      target,
      ...(published > 0 && { published }),
      protocol,
      ...(hostIp !== "" && { host_ip: hostIp }),
    }));
  } catch {
    scope.fail(
      node,
      `"${node.source}" is not a port`,
      "use [PUBLISHED:]TARGET[/PROTOCOL]; both may be ranges of the same length",
    );
    return [];
  }
}

function readLongForm(node: Node, scope: Scope): Port[] {
  const read = longFormSchema(node, scope);
  if (read === undefined) return [];
  const { host_ip, name: _name, app_protocol: _protocol, ...found } = read;
  return [
    {
      mode: "ingress",
      protocol: "tcp",
      ...found,
      ...(host_ip ? { host_ip } : {}),
    },
  ];
}
