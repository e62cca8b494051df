import { CreelError, invalid } from "@creel/shared";
import { HTTP_SETTINGS, NODE_PAUSES } from "@creel/shared/kinds/routes";
import { subnet } from "@creel/shared/policy";
import { type WriteCheck, writable } from "../../../control/writes.ts";

const MAX_SUBNETS = 1_000;

/** Validates users' writes of HTTP settings and node pauses. */
export const SITE_WRITES: WriteCheck[] = [
  writable(HTTP_SETTINGS, (next, stored) => {
    const [email, directory, id, key] = (
      ["acmeEmail", "acmeDirectory", "acmeEabId", "acmeEabKey"] as const
    ).map((field) => (next[field] === stored?.[field] ? undefined : next[field]));
    if (email && !/^[\w.+'=-]+@[\w.-]+$/.test(email)) throwInvalid(email, "an email address");
    if (directory && URL.parse(directory)?.protocol !== "https:") throwInvalid(directory, "an https:// URL");
    if (key && !/^[\w+/-]{16,}={0,2}$/.test(key))
      throwInvalid("…", "an external account binding (EAB) key in base64");
    if (id && !next.acmeEabKey) throw invalid("external account binding (EAB) needs both its id and its key");
    checkSubnets(next.trustedProxies, stored?.trustedProxies);
  }),
  writable(NODE_PAUSES, ({ id }, _, { view }) => {
    if (!view.node(id)) throw new CreelError("no_such_node", { id });
  }),
];

/** Throws if the list is too long, or if an entry that is not already stored is not a subnet. */
export function checkSubnets(list: string[], stored: string[] = []): void {
  if (list.length > MAX_SUBNETS) throwInvalid("…", `a list of at most ${MAX_SUBNETS} subnets`);
  for (const each of list)
    if (!subnet(each) && !stored.includes(each)) throwInvalid(each, "an address or a subnet");
}

export function throwInvalid(value: string, expected: string): never {
  throw invalid(`${JSON.stringify(value.slice(0, 100))} is not ${expected}`);
}
