/** Whitespace as Unicode defines it, which is what BuildKit trims. JavaScript's differs in U+0085 and U+FEFF. */
const SPACE = "\\t\\n\\v\\f\\r \\u0085\\u00A0\\u1680\\u2000-\\u200A\\u2028\\u2029\\u202F\\u205F\\u3000";
const LEADING = new RegExp(`^[${SPACE}]+`);
const ONE = new RegExp(`^[${SPACE}]$`);

/** Whether a character is whitespace. */
export function isSpace(char: string): boolean {
  return char <= " " ? char === " " || (char >= "\t" && char <= "\r") : char > "~" && ONE.test(char);
}

/** `text` without whitespace at its beginning. */
export function trimStart(text: string): string {
  return text.replace(LEADING, "");
}

/** `text` without whitespace at both ends. */
export function trim(text: string): string {
  let end = text.length;
  while (end > 0 && isSpace(text.charAt(end - 1))) end--;
  return trimStart(text.slice(0, end));
}
