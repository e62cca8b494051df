// Finds what a template refers to without executing it, so that branches which the data may never take count too.
import { functions } from "./functions.ts";
import type { Node, Pipe, Term } from "./parse.ts";

/** Field names, starting at the template's data. Undefined for a value that is only known at execution. */
type Path = readonly string[] | undefined;

/** What a template refers to. */
export interface TemplateUses {
  /** Fields of computed values and of a range's elements are left out. */
  fields: (readonly string[])[];
  /** Without the built-in ones. */
  functions: string[];
}

/** Data is less deep, so longer paths need not be followed. */
const MAX_DEPTH = 8;

export function usesOf(template: Node[]): TemplateUses {
  const uses: TemplateUses = { fields: [], functions: [] };

  function visitTerm(term: Term, dot: Path): Path {
    switch (term.kind) {
      case "dot":
        return dot;
      case "variable":
        return term.name === "$" ? [] : undefined;
      case "pipe":
        return visitPipe(term.pipe, dot);
      case "fields": {
        const path = visitTerm(term.of, dot)?.concat(term.path).slice(0, MAX_DEPTH);
        if (path) uses.fields.push(path);
        return path;
      }
      case "function":
        if (!isBuiltIn(term.name)) uses.functions.push(term.name);
        return undefined;
      default:
        return undefined;
    }
  }

  function visitPipe({ commands }: Pipe, dot: Path): Path {
    const paths = commands.flat().map((term) => visitTerm(term, dot));
    return paths.length === 1 ? paths[0] : undefined;
  }

  function visit(nodes: Node[], dot: Path): void {
    for (const node of nodes) {
      if (!("pipe" in node)) continue;
      const value = visitPipe(node.pipe, dot);
      if (node.kind === "action") continue;
      visit(node.body, { if: dot, with: value, range: undefined }[node.kind]);
      visit(node.otherwise, dot);
    }
  }

  visit(template, []);
  return uses;
}

const isBuiltIn = (name: string): boolean =>
  name === "and" || name === "or" || Object.hasOwn(functions, name);
