import { architectureOf } from "@creel/shared/architecture";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { contains, parseCidr, parseIp } from "../../state/store/mod.ts";

/** A parsed placement constraint. */
export interface Constraint {
  key: string;
  equal: boolean;
  value: string;
}

/** A syntax error in a constraint, with its position and a hint. */
export interface ConstraintError {
  message: string;
  /** Starts at 0. */
  position: number;
  hint: string;
}

const ATTRIBUTES = new Map<string, (node: Node) => string | undefined>([
  ["node.id", ({ id }) => id],
  ["node.hostname", ({ description }) => description?.hostname],
  ["node.ip", ({ status }) => status?.addr],
  ["node.role", ({ spec }) => (spec?.role === NodeRole.NODE_ROLE_MANAGER ? "manager" : "worker")],
  ["node.platform.os", ({ description }) => description?.platform?.os],
  ["node.platform.arch", ({ description }) => architectureOf(description?.platform?.architecture ?? "")],
]);
const KEYS_HINT = `the keys are ${[...ATTRIBUTES.keys()].join(", ")}, node.labels.NAME and engine.labels.NAME`;
const PREFIXES = ["node.labels.", "engine.labels."] as const;
const KEY = /^[a-z_][a-z0-9\-_.]+$/i;
const VALUE = /^[a-z0-9:\-_\s.*()?+[\]\\^$|/]+$/i;

/** Parses `key==value` or `key!=value`. */
export function parseConstraint(text: string): Constraint | ConstraintError {
  const operator = /==|!=/.exec(text);
  if (!operator) {
    return {
      message: "constraint expected one operator from ==, !=",
      position: text.length,
      hint: "write it as node.role==worker or node.labels.zone!=a",
    };
  }
  const key = text.slice(0, operator.index).trim();
  const value = text.slice(operator.index + 2).trim();
  if (!KEY.test(key)) return { message: `key '${key}' is invalid`, position: 0, hint: KEYS_HINT };
  if (!VALUE.test(value)) {
    return {
      message: `value '${value}' is invalid`,
      position: operator.index + 2,
      hint: "a value is letters, digits and :-_./*()?+[]\\^$|",
    };
  }
  const lowerKey = key.toLowerCase();
  const isLabel = PREFIXES.some((prefix) => lowerKey.startsWith(prefix) && lowerKey.length > prefix.length);
  if (!ATTRIBUTES.has(lowerKey) && !isLabel)
    return { message: `key '${key}' is unknown`, position: 0, hint: KEYS_HINT };
  if (lowerKey === "node.ip" && parseIp(value) === undefined && !parseCidr(value)) {
    return {
      message: `value '${value}' is not an IP address`,
      position: operator.index + 2,
      hint: "an IPv4 address or a range such as 10.1.0.0/16",
    };
  }
  return { key, equal: operator[0] === "==", value };
}

/** Whether the node satisfies the constraint. */
export function meets(node: Node, { key, equal, value }: Constraint): boolean {
  const lowerKey = key.toLowerCase();
  const found = ATTRIBUTES.get(lowerKey)?.(node) ?? labelOf(node, key);
  if (lowerKey === "node.ip") {
    const ip = parseIp(found ?? "");
    const range = parseCidr(value.includes("/") ? value : `${value}/32`);
    return ip !== undefined && range !== undefined && contains(range, ip) === equal;
  }
  const wanted = lowerKey === "node.platform.arch" ? architectureOf(value) : value;
  return (found?.toLowerCase() === wanted.toLowerCase()) === equal;
}

/** The value of a label such as `node.labels.zone` on the node; undefined if the node does not have it. */
export function labelOf(node: Node, descriptor: string): string | undefined {
  for (const [prefix, labels] of [
    [PREFIXES[0], node.spec?.labels],
    [PREFIXES[1], node.description?.engineLabels],
  ] as const) {
    if (descriptor.toLowerCase().startsWith(prefix)) return labels?.[descriptor.slice(prefix.length)];
  }
  return undefined;
}
