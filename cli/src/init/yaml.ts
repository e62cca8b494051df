import { Document, YAMLSeq } from "yaml";

/** A mapping. Keys whose value is undefined are left out. */
export type Tree = Record<string, unknown>;

/** A list that replaces the one of earlier compose files. */
export function overriding(items: object[]): YAMLSeq {
  const list = new Document().createNode(items, { flow: true }) as YAMLSeq;
  list.tag = items.length > 0 ? "!override" : "!reset";
  return list;
}

/** A list on one line. */
export function inline(items: string[]): YAMLSeq {
  return Object.assign(new YAMLSeq(), { items, flow: true });
}

/** Serializes a YAML file with a leading comment. */
export function yamlOf(tree: Tree, comment: string): string {
  const document = new Document(tree, { aliasDuplicateObjects: false });
  return `# ${comment}\n${document.toString({ lineWidth: 0, flowCollectionPadding: false })}`;
}
