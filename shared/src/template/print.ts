/** The maximum width to which values are padded. */
export const MAX_WIDTH = 10_000;

/** Formats a value like Go's `%v`: lists in brackets, maps as `map[key:value]` in sorted order. */
export function show(value: unknown): string {
  return value === null || value === undefined ? "<no value>" : formatValue(value);
}

function formatValue(value: unknown): string {
  if (value instanceof Map) return formatValue(Object.fromEntries(value));
  if (value === null || value === undefined) return "<nil>";
  if (Array.isArray(value)) return `[${value.map(formatValue).join(" ")}]`;
  if (typeof value === "object") {
    const entries = Object.entries(value).filter(([, each]) => typeof each !== "function");
    entries.sort(([a], [b]) => (a < b ? -1 : 1));
    return `map[${entries.map(([key, each]) => `${key}:${formatValue(each)}`).join(" ")}]`;
  }
  if (typeof value === "number" && Math.abs(value) >= 1e21)
    return value.toExponential().replace(/e([+-])(\d)$/, "e$10$2");
  return String(value);
}

/** The template function `json`. */
export function json(value: unknown): string {
  return JSON.stringify(value instanceof Map ? Object.fromEntries(value) : (value ?? null));
}

/** Go's `printf`, with the verbs that apply to JSON values. */
export function format(pattern: string, args: unknown[]): string {
  let used = 0;
  const text = pattern.replace(
    /%([-+ 0#]*)([1-9]\d*)?(?:\.(\d+))?([a-zA-Z%])/g,
    (_, flags, width, precision, verb) => {
      if (verb === "%") return "%";
      if (used >= args.length) return `%!${verb}(MISSING)`;
      const value = args[used++];
      const hasMinDigits = precision !== undefined && Number.isInteger(value) && "dvxXob".includes(verb);
      return pad(
        formatVerb(verb, value, flags, precision),
        hasMinDigits ? flags.replaceAll("0", "") : flags,
        Math.min(MAX_WIDTH, Number(width ?? 0)),
      );
    },
  );
  if (used >= args.length) return text;
  return `${text}%!(EXTRA ${args
    .slice(used)
    .map((arg) => `${typeOf(arg)}=${formatValue(arg)}`)
    .join(", ")})`;
}

function formatVerb(verb: string, value: unknown, flags: string, precision: string | undefined): string {
  const wrong = () => `%!${verb}(${typeOf(value)}=${formatValue(value)})`;
  const truncate = (text: string) =>
    precision === undefined ? text : [...text].slice(0, Number(precision)).join("");
  switch (verb) {
    case "v":
      if (Number.isSafeInteger(value)) return formatVerb("d", value, "", precision);
      return typeof value === "string" ? truncate(value) : show(value);
    case "s":
      return typeof value === "number" || typeof value === "boolean" ? wrong() : truncate(show(value));
    case "q":
      return typeof value === "string" ? JSON.stringify(truncate(value)) : wrong();
    case "t":
      return typeof value === "boolean" ? String(value) : wrong();
    case "T":
      return typeOf(value);
  }
  if (verb === "x" && typeof value === "string") return Buffer.from(value).toString("hex");
  if (typeof value !== "number") return wrong();
  const sign = flags.includes("+") && value >= 0 ? "+" : "";
  const inBase = (base: number): string =>
    (value < 0 ? "-" : sign) +
    Math.abs(value)
      .toString(base)
      .padStart(Math.min(MAX_WIDTH, Number(precision ?? 0)), "0");
  switch (verb) {
    case "d":
      return Number.isInteger(value) ? inBase(10) : wrong();
    case "f":
    case "F":
      return `${sign}${value.toFixed(Number(precision ?? 6))}`;
    case "e":
      return sign + value.toExponential(Number(precision ?? 6)).replace(/e([+-])(\d)$/, "e$10$2");
    case "g":
      return sign + String(value);
    case "x":
      return inBase(16);
    case "X":
      return inBase(16).toUpperCase();
    case "o":
      return inBase(8);
    case "b":
      return inBase(2);
    case "c":
      return String.fromCodePoint(value);
    default:
      return wrong();
  }
}

function pad(text: string, flags: string, width: number): string {
  if (flags.includes("-")) return text.padEnd(width);
  if (!flags.includes("0")) return text.padStart(width);
  const sign = /^[-+]/.exec(text)?.[0] ?? "";
  return sign + text.slice(sign.length).padStart(width - sign.length, "0");
}

function typeOf(value: unknown): string {
  if (value === null || value === undefined) return "<nil>";
  if (typeof value === "number") return Number.isInteger(value) ? "int" : "float64";
  if (typeof value === "boolean") return "bool";
  if (Array.isArray(value)) return "[]interface {}";
  return typeof value === "object" ? "map[string]interface {}" : "string";
}
