import type { SourcePosition } from "../problems.ts";

export interface Scalar {
  kind: "scalar";
  value: string | number | boolean | null;
  /** The text as written: 1.10 is a version, not the number 1.1. */
  source: string;
  position: SourcePosition;
  tag?: Tag;
}
export interface List {
  kind: "list";
  items: Node[];
  position: SourcePosition;
  tag?: Tag;
}
export interface Dict {
  kind: "dict";
  entries: Map<string, Entry>;
  position: SourcePosition;
  tag?: Tag;
}
export interface Entry {
  /** The key's position. */
  position: SourcePosition;
  node: Node;
}
/** A node of a YAML file, with its position. */
export type Node = Scalar | List | Dict;
/** `!reset` removes a key of the earlier files; `!override` replaces its value instead of merging. */
export type Tag = "reset" | "override";

/** Converts a node to plain JavaScript values. */
export function toPlain(node: Node): unknown {
  if (node.kind === "scalar") return node.value;
  if (node.kind === "list") return node.items.map(toPlain);
  return Object.fromEntries([...node.entries].map(([key, { node }]) => [key, toPlain(node)]));
}

/** Maps all strings of a tree. */
export function mapText(node: Node, path: string, change: (text: Scalar, path: string) => Scalar): Node {
  if (node.kind === "scalar") return typeof node.value === "string" ? change(node, path) : node;
  if (node.kind === "list")
    return { ...node, items: node.items.map((item, i) => mapText(item, `${path}[${i}]`, change)) };
  const entries = [...node.entries].map(([key, entry]): [string, Entry] => [
    key,
    { ...entry, node: mapText(entry.node, path === "" ? key : `${path}.${key}`, change) },
  ]);
  return { ...node, entries: new Map(entries) };
}
