// Formats values like Go's fmt package, which BuildKit uses for an image's history.

const ESCAPES: Record<string, string> = {
  '"': '\\"',
  "\\": "\\\\",
  "\x07": "\\a",
  "\b": "\\b",
  "\f": "\\f",
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\v": "\\v",
};

/** `%q` of a string. */
export function quote(text: string): string {
  const escaped = text.replace(/["\\]|[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu, (char) => {
    const code = char.codePointAt(0)!;
    const hex = (digits: number) => code.toString(16).padStart(digits, "0");
    if (ESCAPES[char] !== undefined) return ESCAPES[char];
    if (code < 0x20 || code === 0x7f) return `\\x${hex(2)}`;
    return code > 0xffff ? `\\U${hex(8)}` : `\\u${hex(4)}`;
  });
  return `"${escaped}"`;
}

/** `%q` of a list: `["a" "b"]`. */
export function quoteList(list: string[]): string {
  return `[${list.map(quote).join(" ")}]`;
}

/** `%v` of a list: `[a b]`. */
export function plainList(list: string[]): string {
  return `[${list.join(" ")}]`;
}

/** `%v` of a duration in nanoseconds: `1m30s`, `1.5s`, `20ms`. */
export function duration(nanos: number): string {
  if (nanos === 0) return "0s";
  const sign = nanos < 0 ? "-" : "";
  let rest = BigInt(Math.round(Math.abs(nanos)));
  const inUnit = (unit: bigint, name: string) => {
    const digits = String(unit).length - 1;
    const fraction =
      digits === 0
        ? ""
        : String(rest % unit)
            .padStart(digits, "0")
            .replace(/(?<!0)0+$/, "");
    return `${rest / unit}${fraction === "" ? "" : `.${fraction}`}${name}`;
  };
  if (rest < 1_000n) return `${sign}${inUnit(1n, "ns")}`;
  if (rest < 1_000_000n) return `${sign}${inUnit(1_000n, "µs")}`;
  if (rest < 1_000_000_000n) return `${sign}${inUnit(1_000_000n, "ms")}`;
  const minutes = rest / 60_000_000_000n;
  rest %= 60_000_000_000n;
  const hours = minutes / 60n;
  const parts = [
    hours > 0n ? `${hours}h` : "",
    minutes > 0n ? `${minutes % 60n}m` : "",
    inUnit(1_000_000_000n, "s"),
  ];
  return sign + parts.join("");
}
