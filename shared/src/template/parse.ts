import { TemplateError, unexpected } from "./error.ts";
import { lex, type Segment, type Token, unquote } from "./lex.ts";

/** A value in an action. */
export type Term =
  | { kind: "dot" }
  | { kind: "nil" }
  | { kind: "literal"; value: string | number | boolean }
  | { kind: "variable"; name: string }
  | { kind: "function"; name: string }
  | { kind: "pipe"; pipe: Pipe }
  /** `of.path`: nested fields. */
  | { kind: "fields"; of: Term; path: string[] };

/** A pipeline: each command gets the previous result as its last argument. */
export interface Pipe {
  /** `$x := …`, or `$i, $x := …` of a range. */
  variables: string[];
  declares: boolean;
  commands: Term[][];
}

export type Node =
  | { kind: "text"; text: string }
  | { kind: "action"; pipe: Pipe }
  | { kind: "if" | "with" | "range"; pipe: Pipe; body: Node[]; otherwise: Node[] }
  | { kind: "break" | "continue" };

/** Parses a template; throws {@link TemplateError}. */
export function parse(source: string): Node[] {
  const reader = new BlockReader(lex(source));
  const { nodes, end } = reader.block(false);
  if (end !== undefined) throw new TemplateError(`unexpected {{${end}}}`);
  return nodes;
}

class BlockReader {
  readonly #segments: Segment[];
  #at = 0;
  /** The tokens after `else` in the action that ended the block, as in `{{else if .X}}`. */
  #rest: Token[] = [];
  constructor(all: Segment[]) {
    this.#segments = all;
  }

  /** Parses nodes up to `end` or `else`, which is consumed, or the end of the template. */
  block(inRange: boolean): { nodes: Node[]; end: "end" | "else" | undefined } {
    const nodes: Node[] = [];
    while (this.#at < this.#segments.length) {
      const segment = this.#segments[this.#at++]!;
      if ("text" in segment) {
        nodes.push({ kind: "text", text: segment.text });
        continue;
      }
      const word = segment.action[0]?.kind === "word" ? segment.action[0].text : "";
      const rest = segment.action.slice(1);
      if (word === "end" || word === "else") {
        this.#rest = rest;
        return { nodes, end: word };
      }
      if (word === "if" || word === "with" || word === "range")
        nodes.push(this.#control(word, rest, inRange || word === "range"));
      else if (word === "break" || word === "continue") {
        if (!inRange) throw new TemplateError(`{{${word}}} outside {{range}}`);
        nodes.push({ kind: word });
      } else if (word === "define" || word === "template" || word === "block")
        throw new TemplateError(`{{${word}}} is not supported`);
      else nodes.push({ kind: "action", pipe: pipeOf(segment.action) });
    }
    return { nodes, end: undefined };
  }

  #control(kind: "if" | "with" | "range", tokens: Token[], inRange: boolean): Node {
    const pipe = pipeOf(tokens);
    const { nodes: body, end } = this.block(inRange);
    if (end === undefined) throw new TemplateError("unexpected EOF: {{end}} is missing");
    if (end === "end") return { kind, pipe, body, otherwise: [] };
    const [word, ...rest] = this.#rest;
    if (word !== undefined) {
      if (word.text !== kind || kind === "range") throw unexpected(`<${word.text}>`, "{{else}}");
      return { kind, pipe, body, otherwise: [this.#control(kind, rest, inRange)] };
    }
    const { nodes: otherwise, end: last } = this.block(inRange);
    if (last !== "end") throw new TemplateError("expected {{end}} after {{else}}");
    return { kind, pipe, body, otherwise };
  }
}

function pipeOf(tokens: Token[]): Pipe {
  const reader = new PipeReader(tokens);
  const pipe = reader.pipe();
  if (!reader.done) throw unexpected(JSON.stringify(reader.peek()?.text), "command");
  return pipe;
}

class PipeReader {
  readonly #tokens: Token[];
  #at = 0;
  constructor(tokens: Token[]) {
    this.#tokens = tokens;
  }
  get done(): boolean {
    return this.#at >= this.#tokens.length;
  }
  peek(): Token | undefined {
    return this.#tokens[this.#at];
  }

  pipe(): Pipe {
    const { variables, declares } = this.#variables();
    const commands: Term[][] = [];
    for (;;) {
      const command: Term[] = [];
      while (!this.done && !this.#isSign("|") && !this.#isSign(")")) command.push(this.#operand());
      if (command.length === 0) throw new TemplateError("missing value for command");
      commands.push(command);
      if (!this.#isSign("|")) return { variables, declares, commands };
      this.#at++;
    }
  }

  #isSign(text: string): boolean {
    const token = this.peek();
    return token?.kind === "sign" && token.text === text;
  }

  #variables(): { variables: string[]; declares: boolean } {
    const variables: string[] = [];
    let at = this.#at;
    while (this.#tokens[at]?.kind === "variable") {
      variables.push(this.#tokens[at]!.text);
      const sign = this.#tokens[at + 1]?.text;
      at += 2;
      if (sign === ",") continue;
      if (sign !== ":=" && sign !== "=") break;
      this.#at = at;
      return { variables, declares: sign === ":=" };
    }
    return { variables: [], declares: false };
  }

  #operand(): Term {
    const term = this.#term();
    const path: string[] = [];
    while (this.peek()?.kind === "field" && this.peek()?.glued)
      path.push(this.#tokens[this.#at++]!.text.slice(1));
    if (path.length === 0) return term;
    return term.kind === "fields"
      ? { kind: "fields", of: term.of, path: [...term.path, ...path] }
      : { kind: "fields", of: term, path };
  }

  #term(): Term {
    const token = this.#tokens[this.#at++]!;
    const { kind, text } = token;
    if (kind === "field") return { kind: "fields", of: { kind: "dot" }, path: [text.slice(1)] };
    if (kind === "variable") return { kind: "variable", name: text };
    if (kind === "string") return { kind: "literal", value: unquote(text) };
    if (kind === "number") return { kind: "literal", value: Number(text) };
    if (kind === "word") {
      if (text === "true" || text === "false") return { kind: "literal", value: text === "true" };
      return text === "nil" ? { kind: "nil" } : { kind: "function", name: text };
    }
    if (text === ".") return { kind: "dot" };
    if (text !== "(") throw unexpected(JSON.stringify(text), "operand");
    const pipe = this.pipe();
    if (!this.#isSign(")")) throw new TemplateError("unclosed left paren");
    this.#at++;
    return { kind: "pipe", pipe };
  }
}
