import { CST, Lexer } from "yaml";

/** Tokens that the lexer adds, and that are not in the text. */
const MARKERS: string[] = [CST.DOCUMENT, CST.FLOW_END, CST.SCALAR];

/** YAML without its comments. A `#` in a quoted or block scalar stays. */
export function withoutYamlComments(text: string): string {
  const tokens = [...new Lexer().lex(text)];
  const isComment = (token: string, i: number): boolean =>
    token.startsWith("#") && tokens[i - 1] !== CST.SCALAR;
  return tokens.filter((token, i) => !MARKERS.includes(token) && !isComment(token, i)).join("");
}
