// Types and parsers for route rule labels (headers, redirects, authentication). Parsers return undefined for invalid values,
// unless noted.
import { durationInMillis } from "../time/duration.ts";

/** A header to set; an empty value removes it. */
export interface Field {
  /** Lower case. */
  name: string;
  value: string;
}

/** Requests that match `pattern` are sent to `target`. */
export interface RedirectRule {
  pattern: string;
  /** Groups of the pattern are written as `${1}`, a dollar sign as `$$`. */
  target: string;
  status: number;
}

/** A service that the proxy calls on behalf of a route. */
export interface ServiceUrl {
  /** As written in the label. A service in the route's own stack takes precedence. */
  service: string;
  /** 0 means the image's only exposed port, or else that of the scheme. */
  port: number;
  tls: boolean;
  /** With the query. */
  path: string;
}

/** How the proxy modifies a route's requests and responses. */
export interface RouteRules {
  requestHeaders: Field[];
  responseHeaders: Field[];
  /** The value of `Strict-Transport-Security`; empty: none. */
  hsts: string;
  redirects: RedirectRule[];
  compress: boolean;
  forwardAuth: ServiceUrl | undefined;
  /** The headers of the authentication response that are passed to tasks. */
  forwardAuthHeaders: string[];
  errorPage: ServiceUrl | undefined;
  errorStatuses: { from: number; to: number }[];
}

/** The `Strict-Transport-Security` value for each label keyword. */
export const HSTS: Readonly<Record<string, string>> = {
  false: "",
  true: "max-age=31536000",
  subdomains: "max-age=31536000; includeSubDomains",
  preload: "max-age=31536000; includeSubDomains; preload",
};

const YEAR_SECONDS = 365 * 86_400;
const MAX_TEXT_LENGTH = 1_000;
const MAX_VALUE_LENGTH = 8_000;
/** Limits the group references in a target, since each copies part of the URL. */
const MAX_REFERENCES = 10;
/** Limits a pattern's length with its counted repetitions expanded. */
const MAX_PATTERN_SIZE = 2_000;
const REDIRECT_STATUSES = [301, 302, 303, 307, 308];
/** Framing, hop-by-hop and internal headers, which only the proxy may set. */
const RESERVED_HEADER =
  /^(connection|content-length|expect|http2-settings|keep-alive|te|trailer|transfer-encoding|upgrade|(creel|proxy)-.*)$/;

/** Lowercases a header name; undefined unless a route may change that header. */
export function fieldName(text: string): string | undefined {
  const name = text.toLowerCase();
  return /^[\w-]{1,100}$/.test(name) && !RESERVED_HEADER.test(name) ? name : undefined;
}

/** One line of visible ASCII. */
export function fieldValue(text: string): string | undefined {
  return text.length <= MAX_VALUE_LENGTH && /^[\t -~]*$/.test(text) ? text : undefined;
}

/** `http://SERVICE:PORT/PATH` */
export function serviceUrl(text: string): ServiceUrl | undefined {
  const url = /^(https?):\/\/([a-zA-Z0-9][\w-]{0,254})(?::([1-9]\d{0,4}))?(\/[!$-;=?-_a-~]*)?$/;
  const [, scheme, service, port = 0, path = "/"] = (text.length <= MAX_TEXT_LENGTH && url.exec(text)) || [];
  if (!service || Number(port) > 65_535 || path.split("{url}").length > 2) return undefined;
  return { service, port: Number(port), tls: scheme === "https", path };
}

/** `404` or `500-599` */
export function statusRange(text: string): { from: number; to: number } | undefined {
  const [, from, to = from] = /^([45]\d\d)(?:-([45]\d\d))?$/.exec(text) ?? [];
  return Number(from) <= Number(to) ? { from: Number(from), to: Number(to) } : undefined;
}

/** A duration in whole seconds; `none` is a year. */
export function timeoutSeconds(text: string): number | undefined {
  if (text === "none") return YEAR_SECONDS;
  const ms = text.length <= 30 ? durationInMillis(text) : undefined;
  return ms ? Math.min(Math.ceil(ms / 1000), YEAR_SECONDS) : undefined;
}

/** Parses a line `PATTERN TARGET [STATUS]`, or returns an error message. */
export function redirectRule(line: string): RedirectRule | string {
  const [pattern, written, status = "308", ...more] = line.trim().split(/\s+/);
  if (!pattern || !written || more.length > 0)
    return "a rule must be PATTERN TARGET, or PATTERN TARGET STATUS";
  if (![pattern, written].every((text) => text.length <= MAX_TEXT_LENGTH && /^[!-~]+$/.test(text)))
    return `pattern and target can have at most ${MAX_TEXT_LENGTH} characters, all ASCII`;
  if (!REDIRECT_STATUSES.map(String).includes(status))
    return `the status must be one of ${REDIRECT_STATUSES.join(", ")}`;
  if (!/^(https?:\/\/|\/|\$)/.test(written)) return "the target must begin with https://, http:// or /";
  const groups = groupsOf(pattern);
  if (typeof groups === "string") return groups;
  const references: string[] = [];
  const target = written.replace(/\$(?:(\d)|\{(\w+)\}|\$?)/g, (_, digit?: string, name?: string) => {
    const group = digit ?? name;
    if (group !== undefined) references.push(group);
    return group === undefined ? "$$" : `\${${group}}`;
  });
  const unknown = references.find((group) => !groups.includes(group));
  if (unknown !== undefined) return `the pattern has no group ${unknown}`;
  if (references.length > MAX_REFERENCES) return `the target can refer to at most ${MAX_REFERENCES} groups`;
  return { pattern, target, status: Number(status) };
}

const ESCAPE = String.raw`\\[dDwWsS!-/:;=?@[-\x60{-~]`;
/** The regex tokens that mean the same in JavaScript, which validates patterns, and in the proxy's regex engine. */
const PATTERN_PART = new RegExp(
  [
    String.raw`${ESCAPE}|\\[bB]`,
    String.raw`\[\^?(?:${ESCAPE}|(?!&&|--|~~)[^\\[\]])+\]`,
    String.raw`\((?:\?(?::|i\)|P?<(?<name>[a-zA-Z_]\w*)>)|(?!\?))`,
    String.raw`\{(?<least>\d{1,4})(?:,(?<most>\d{0,4}))?\}`,
    String.raw`[^\\[({}]`,
  ].join("|"),
  "gy",
);

/** Validates a pattern and returns its group numbers and names, or an error message. */
function groupsOf(pattern: string): string[] | string {
  const groups = ["0"];
  const names: string[] = [];
  /** For each open group, the size accumulated before it. */
  const outer: number[] = [];
  let [read, size, last] = [0, 0, 0];
  let forJavaScript = "";
  for (const { 0: part, groups: { name, least, most } = {} } of pattern.matchAll(PATTERN_PART)) {
    const isFlag = part === "(?i)";
    if ((isFlag && read > 0) || (name && names.includes(name))) break;
    // JavaScript reads a range that begins or ends with \w as its characters
    if (part.startsWith("[") && /\\[dws]-[^\]]|[^[^\\]-\\[dws]/i.test(part)) break;
    read += part.length;
    if (isFlag) continue;
    forJavaScript += name ? "(" : part;
    if (name) names.push(name);
    if (name || part === "(") groups.push(String(groups.length));
    if (part.startsWith("(")) {
      outer.push(size);
      size = 0;
    } else if (part === ")") [last, size] = [size, size + (outer.pop() ?? 0)];
    else if (least) size += last * Number(most || least);
    else [last, size] = [1, size + 1];
  }
  if (read < pattern.length)
    return `the pattern cannot be parsed at ${JSON.stringify(pattern.slice(read, read + 20))}; lookaround and backreferences are not supported`;
  if (size > MAX_PATTERN_SIZE) return "the pattern's repetition counts are too large";
  try {
    new RegExp(forJavaScript);
  } catch (error) {
    return `the pattern is not valid: ${String(error).split(": ").at(-1)?.toLowerCase()}`;
  }
  return [...groups, ...names];
}
