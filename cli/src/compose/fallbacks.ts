// Records which keys of a service fell back to a default, or to nothing, so that the managers can tell a lost value from an edit.
import type { Fallback } from "@creel/shared/api/stacks";
import type { Service } from "./model.ts";
import { STORED_ENV_KEY } from "./stored-env.ts";
import { expand, type Lookup } from "./variables.ts";
import type { Node } from "./yaml/node.ts";

const childOf = (node: Node | undefined, key: string): Node | undefined =>
  node?.kind === "dict" ? node.entries.get(key)?.node : undefined;

/** Expands a key's text, and collects the unset variables that it uses. */
function read(node: Node, lookup: Lookup): { text: string; unset: string[] } {
  if (node.kind === "list")
    return { text: "", unset: node.items.flatMap((item) => read(item, lookup).unset) };
  const unset: string[] = [];
  const recording: Lookup = (name) => {
    const value = lookup(name);
    if (value === undefined) unset.push(name);
    return value;
  };
  const text = node.kind === "scalar" ? expand(String(node.value), recording, () => {}) : "";
  return { text: typeof text === "string" ? text : "", unset };
}

/** Sets `unset` of a file's services. A key without unset variables is listed too, since it overrides that of an earlier file. */
export function markFallbacks(services: Record<string, Service>, root: Node, lookup: Lookup): void {
  for (const [name, service] of Object.entries(services)) {
    const written = childOf(childOf(root, "services"), name);
    const unset: Record<string, string> = {};
    for (const key of ["command", "entrypoint"]) {
      const node = childOf(written, key);
      if (node) unset[key] = read(node, lookup).unset.join();
    }
    const environment = childOf(written, "environment");
    if (environment?.kind === "dict")
      for (const [key, { node }] of environment.entries)
        unset[`environment.${key}`] = read(node, lookup).unset.join();
    if (environment?.kind === "list")
      for (const entry of environment.items.map((item) => read(item, lookup)))
        unset[`environment.${entry.text.split("=")[0]}`] = entry.unset.join();
    service.unset = unset;
  }
}

/** Removes `unset` from the merged services, and returns their fallbacks. */
export function takeFallbacks(services: Record<string, Service>): Map<string, Fallback[]> {
  const all = new Map<string, Fallback[]>();
  for (const [name, service] of Object.entries(services)) {
    const { unset = {}, environment = {} } = service;
    delete service.unset;
    // `!reset` may have removed a key.
    const isPresent = (key: string): boolean =>
      key === "env_file" || key in service || key.slice("environment.".length) in environment;
    const interpolated = Object.entries(unset)
      .filter(([key, names]) => names !== "" && isPresent(key))
      .flatMap(([Key, names]) => [...new Set(names.split(","))].map((Unset) => ({ Key, Unset })));
    const bare = Object.keys(environment).filter((key) => environment[key] === null);
    // The stored variables take the place of an env file, and may lack some of its variables.
    const stored = service[STORED_ENV_KEY] ? [{ Key: "env_file", Unset: "creel env" }] : [];
    all.set(name, [
      ...interpolated,
      ...stored,
      ...bare.map((Unset) => ({ Key: `environment.${Unset}`, Unset })),
    ]);
  }
  return all;
}
