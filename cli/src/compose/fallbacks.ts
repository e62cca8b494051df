// Records which keys of a service fell back to a default, or to nothing, so that the managers can tell a lost value from an edit.
import { posix } from "node:path";
import type { Fallback } from "@creel/shared/api/stacks";
import { isLossAcceptance } from "@creel/shared/policy";
import type { Model, Service } from "./model.ts";
import { STORED_ENV_KEY } from "./stored-env.ts";
import { expand, type Lookup } from "./variables.ts";
import type { Node } from "./yaml/node.ts";

/** The keys that are judged as a whole. */
const VALUES = ["command", "entrypoint", "user"] as const;
/** The keys whose entries are judged one by one. */
const MAPPINGS: Record<string, (service: Service) => object | undefined> = {
  environment: ({ environment }) => environment,
  labels: ({ labels }) => labels,
  "deploy.labels": ({ deploy }) => deploy?.labels,
};
/** The base of a relative target. */
const FILE_FOLDERS = { secrets: "/run/secrets", configs: "/" };
const FILE_KINDS = ["secrets", "configs"] as const;

const childAt = (root: Node | undefined, ...path: string[]): Node | undefined =>
  path.reduce((node, key) => (node?.kind === "dict" ? node.entries.get(key)?.node : undefined), root);

/** Expands a key's text, and collects the unset variables that it uses. */
function read(node: Node | undefined, lookup: Lookup): { text: string; unset: string[] } {
  if (node?.kind === "list" || node?.kind === "dict") {
    const children = node.kind === "list" ? node.items : [...node.entries.values()].map(({ node }) => node);
    return { text: "", unset: children.flatMap((child) => read(child, lookup).unset) };
  }
  const unset: string[] = [];
  const recording: Lookup = (name) => {
    const value = lookup(name);
    if (value === undefined) unset.push(name);
    return value;
  };
  const text = node?.kind === "scalar" ? expand(String(node.value), recording, () => {}) : "";
  return { text: typeof text === "string" ? text : "", unset };
}

/** The keys of a service as it is written, each with its unset variables. Ports are identified by their first target. */
function* writtenKeys(service: Node | undefined, lookup: Lookup): Generator<[string, string[]]> {
  for (const key of VALUES) if (childAt(service, key)) yield [key, read(childAt(service, key), lookup).unset];
  for (const path of Object.keys(MAPPINGS)) {
    const mapping = childAt(service, ...path.split("."));
    if (mapping?.kind === "dict")
      for (const [key, { node }] of mapping.entries) yield [`${path}.${key}`, read(node, lookup).unset];
    if (mapping?.kind === "list")
      for (const { text, unset } of mapping.items.map((item) => read(item, lookup)))
        yield [`${path}.${text.split("=")[0]}`, unset];
  }
  const ports = childAt(service, "ports");
  for (const port of ports?.kind === "list" ? ports.items : []) {
    const target = read(childAt(port, "target") ?? port, lookup).text.replace(/^.*:/, "");
    yield [`ports.${Number.parseInt(target, 10)}`, read(port, lookup).unset];
  }
}

/** Sets `unset` in a file's model. A key without unset variables is listed too, since it overrides that of an earlier file. */
export function markFallbacks(model: Partial<Model>, root: Node, lookup: Lookup): void {
  for (const [name, service] of Object.entries(model.services ?? {})) {
    const keys = Map.groupBy(writtenKeys(childAt(root, "services", name), lookup), ([key]) => key);
    service.unset = Object.fromEntries(
      [...keys].map(([key, entries]) => [key, entries.flatMap(([, names]) => names).join()]),
    );
  }
  for (const kind of FILE_KINDS)
    for (const [name, file] of Object.entries(model[kind] ?? {}))
      if (file.content !== undefined)
        file.unset = read(childAt(root, kind, name, "content"), lookup).unset.join();
}

/** The keys of a merged service, each with its unset variables. `!reset` may have removed some that were marked. */
function mergedKeys(service: Service, model: Model): [key: string, names: string | undefined][] {
  const { unset = {}, ports = [] } = service;
  const entries = Object.entries(MAPPINGS).flatMap(([path, mappingOf]) =>
    Object.keys(mappingOf(service) ?? {})
      .filter((key) => !isLossAcceptance(key))
      .map((key) => `${path}.${key}`),
  );
  const plain = [...VALUES.filter((key) => key in service), ...entries, "env_file"];
  return [
    ...plain.map((key): [string, string | undefined] => [key, unset[key]]),
    ["ports", ports.map(({ target }) => unset[`ports.${target}`]).join()],
    ...FILE_KINDS.flatMap((kind) =>
      (service[kind] ?? []).map(({ source, target = source }): [string, string | undefined] => {
        const file = model[kind][source];
        const key = `${kind}.${posix.resolve(FILE_FOLDERS[kind], target)}`;
        return [key, file?.content === undefined ? undefined : file.unset];
      }),
    ),
  ];
}

/** Removes `unset` from the merged model, and returns the fallbacks of its services. */
export function takeFallbacks(model: Model): Map<string, Fallback[]> {
  const all = new Map<string, Fallback[]>();
  for (const [name, service] of Object.entries(model.services)) {
    const { environment = {} } = service;
    const interpolated = mergedKeys(service, model).flatMap(([Key, names = ""]) =>
      [...new Set(names.split(","))].filter(Boolean).map((Unset) => ({ Key, Unset })),
    );
    delete service.unset;
    const bare = Object.keys(environment).filter((key) => environment[key] === null);
    // The stored variables take the place of an env file, and may lack some of its variables.
    const stored = service[STORED_ENV_KEY] ? [{ Key: "env_file", Unset: "creel env" }] : [];
    all.set(name, [
      ...interpolated,
      ...stored,
      ...bare.map((Unset) => ({ Key: `environment.${Unset}`, Unset })),
    ]);
  }
  for (const kind of FILE_KINDS) for (const file of Object.values(model[kind])) delete file.unset;
  return all;
}
