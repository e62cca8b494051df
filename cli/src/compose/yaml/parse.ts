import { findFence, lookalike } from "@creel/shared/text";
import {
  type Alias,
  type Document,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  parseDocument,
  visit,
  type YAMLMap,
  type Scalar as YamlScalar,
} from "yaml";
import type { Problems, SourcePosition } from "../problems.ts";
import type { Dict, Entry, Node, Tag } from "./node.ts";

const MAX_BYTES = 4 << 20;
/** Limit on the nodes after aliases are expanded: a few lines of aliases can stand for billions of nodes. */
const MAX_NODES = 200_000;
const MAX_DEPTH = 64;
const TAGS = ["!reset", "!override"];
/** A tab in the indentation, or a Unicode space where YAML syntax needs an ASCII space. */
const INVALID_WHITESPACE = /^ *\t(?=\s*\S)|(?:^[ -]*|[:-])[^\S \t\r\n]/m;
/** A Unicode space at the start or end of an unquoted scalar, or after its leading `-` or `key:`. */
const UNICODE_SPACE_IN_PLAIN = /^(?:-|[\w.-]+:)?[^\S \t\r\n]|[^\S \t\r\n]$/;

/** Parses YAML. Undefined if that fails; `problems` then has the errors. */
export function parseYaml(file: string, text: string, problems: Problems): Node | undefined {
  if (Buffer.byteLength(text) > MAX_BYTES) {
    problems.add({ file, line: 1, column: 1 }, "", `larger than ${MAX_BYTES >> 20} MiB`);
    return undefined;
  }
  const fence = findFence(text);
  if (fence) return problems.add({ file, line: fence.line, column: fence.column }, "", fence.message);
  const lines = new LineCounter();
  const customTags = TAGS.flatMap((tag) => [
    { tag, collection: "map" as const },
    { tag, collection: "seq" as const },
    { tag, resolve: (source: string) => (source === "null" ? null : source) },
  ]);
  const tooDeep = () =>
    problems.add({ file, line: 1, column: 1 }, "", `nested deeper than ${MAX_DEPTH} levels`);
  let document: Document.Parsed;
  try {
    document = parseDocument(text, {
      lineCounter: lines,
      customTags,
      prettyErrors: false,
      logLevel: "silent",
    });
  } catch (error) {
    if (error instanceof RangeError) return tooDeep();
    throw error;
  }
  const positionAt = (offset: number): SourcePosition => {
    const { line, col } = lines.linePos(offset);
    return { file, line: Math.max(1, line), column: Math.max(1, col) };
  };
  if (document.errors.some(({ message }) => message.startsWith("Maximum call stack"))) return tooDeep();
  const blank = document.errors.length > 0 ? INVALID_WHITESPACE.exec(text) : null;
  if (blank !== null) {
    const at = blank.index + blank[0].length - 1;
    const message = text[at] === "\t" ? "tab in the indentation: use spaces" : lookalike(text.charAt(at));
    problems.add(positionAt(at), "", message);
  }
  for (const { pos, message } of document.errors)
    problems.add(positionAt(pos[0]), "", `not YAML: ${message}`);
  if (document.errors.length > 0) return undefined;
  try {
    return new Converter(document, positionAt).node(document.contents, 0);
  } catch (error) {
    if (!(error instanceof UnreadableYaml)) throw error;
    problems.add(error.position, "", error.message, error.hint);
    return undefined;
  }
}

class UnreadableYaml extends Error {
  readonly position: SourcePosition;
  readonly hint: string;
  constructor(position: SourcePosition, message: string, hint = "") {
    super(message);
    this.position = position;
    this.hint = hint;
  }
}

/** The node of each alias: the last one before it with an anchor of that name. */
function aliasTargets(document: Document.Parsed): Map<Alias, unknown> {
  const anchors = new Map<string, unknown>();
  const targets = new Map<Alias, unknown>();
  visit(document, (_, node) => {
    if (isAlias(node)) targets.set(node, anchors.get(node.source));
    else if (isNode(node) && node.anchor !== undefined) anchors.set(node.anchor, node);
  });
  return targets;
}

/** Converts the tree of the YAML library: aliases are expanded, `<<` is merged, sizes are limited. */
class Converter {
  readonly #targets: ReadonlyMap<Alias, unknown>;
  readonly #positionAt: (offset: number) => SourcePosition;
  readonly #expandingAnchors = new Set<Alias["source"]>();
  #count = 0;

  constructor(document: Document.Parsed, positionAt: (offset: number) => SourcePosition) {
    this.#targets = aliasTargets(document);
    this.#positionAt = positionAt;
  }

  node(node: unknown, depth: number): Node {
    const position = this.#positionAt((node as { range?: [number, number, number] } | null)?.range?.[0] ?? 0);
    if (++this.#count > MAX_NODES)
      throw new UnreadableYaml(position, `more than ${MAX_NODES} values after its aliases are expanded`);
    if (depth > MAX_DEPTH) throw new UnreadableYaml(position, `nested deeper than ${MAX_DEPTH} levels`);
    if (isAlias(node)) return this.#alias(node, position, depth);
    const tag = tagOf(node);
    const marked = tag && { tag };
    if (isMap(node)) return { ...this.#dict(node, position, depth), ...marked };
    if (isSeq(node))
      return {
        kind: "list",
        position,
        items: node.items.map((item) => this.node(item, depth + 1)),
        ...marked,
      };
    if (isScalar(node)) return { ...this.#scalar(node, position), ...marked };
    return { kind: "scalar", value: null, source: "", position };
  }

  #alias(alias: Alias, position: SourcePosition, depth: number): Node {
    const target = this.#targets.get(alias);
    if (target === undefined)
      throw new UnreadableYaml(position, `the anchor &${alias.source} is not defined before this alias`);
    if (this.#expandingAnchors.has(alias.source))
      throw new UnreadableYaml(position, `the anchor &${alias.source} contains itself`);
    this.#expandingAnchors.add(alias.source);
    const node = this.node(target, depth + 1);
    this.#expandingAnchors.delete(alias.source);
    return node;
  }

  #scalar(node: YamlScalar, position: SourcePosition): Node {
    const found = node.type === "PLAIN" ? UNICODE_SPACE_IN_PLAIN.exec(node.source ?? "") : null;
    if (found === null) return scalar(node, position);
    const at = found.index + found[0].length - 1;
    throw new UnreadableYaml(
      this.#positionAt((node.range?.[0] ?? 0) + at),
      lookalike(node.source![at]!),
      "if it is part of the value, put the value in quotes",
    );
  }

  #dict(map: YAMLMap, position: SourcePosition, depth: number): Dict {
    const entries = new Map<string, Entry>();
    const merged: Dict[] = [];
    for (const { key, value } of map.items) {
      const keyPosition = this.#positionAt((key as { range?: [number] } | null)?.range?.[0] ?? 0);
      if (!isScalar(key) || key.value === null)
        throw new UnreadableYaml(keyPosition, "a key must be a string");
      this.#scalar(key, keyPosition);
      const node = this.node(value, depth + 1);
      if (key.source === "<<" || key.value === "<<") merged.push(...mergeSources(node));
      else entries.set(key.source ?? String(key.value), { position: keyPosition, node });
    }
    for (const source of merged)
      for (const [key, entry] of source.entries) if (!entries.has(key)) entries.set(key, entry);
    return { kind: "dict", entries, position };
  }
}

function mergeSources(node: Node): Dict[] {
  const sources = node.kind === "list" ? node.items : [node];
  return sources.map((source) => {
    if (source.kind === "dict") return source;
    throw new UnreadableYaml(
      node.position,
      "<< needs a mapping or a list of mappings",
      "usually an alias such as *name",
    );
  });
}

function tagOf(node: unknown): Tag | undefined {
  const tag = (node as { tag?: string } | null)?.tag;
  return tag === "!reset" ? "reset" : tag === "!override" ? "override" : undefined;
}

function scalar(node: YamlScalar, position: SourcePosition): Node {
  const { value } = node;
  const source = node.source ?? String(value ?? "");
  // File modes such as 0440 are octal, although YAML 1.2 reads them as decimal.
  if (node.type === "PLAIN" && /^0[0-7]+$/.test(source))
    return { kind: "scalar", value: Number.parseInt(source, 8), source, position };
  const known = typeof value === "string" || typeof value === "number" || typeof value === "boolean";
  return { kind: "scalar", value: known || value === null ? value : source, source, position };
}
