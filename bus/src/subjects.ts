import { createHash } from "node:crypto";
import querystring from "node:querystring";

/** The first token of all subjects. */
export const PREFIX = "creel";
/** Longer tokens are cut, since NATS limits the length of a subject. */
const MAX_TOKEN = 200;
const HASH_LENGTH = 32;

/**
 * A name as one token of a subject. Letters, digits, `-` and `_` stay as they are; each other byte becomes `%` and two hex
 * digits, so that different names have different tokens, and no name contains a dot or a wildcard.
 */
export function token(name: string): string {
  // `%` alone and `%%` are not the code of any byte
  if (name === "") return "%";
  let encoded = "";
  for (const byte of Buffer.from(name)) {
    const character = String.fromCharCode(byte);
    encoded += /[A-Za-z0-9_-]/.test(character)
      ? character
      : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  }
  if (encoded.length <= MAX_TOKEN) return encoded;
  const hash = createHash("sha256").update(name).digest("hex").slice(0, HASH_LENGTH);
  return `${encoded.slice(0, MAX_TOKEN - HASH_LENGTH - 2)}%%${hash}`;
}

/** The name that {@link token} encoded; a token that was cut, or that another program has made, stays as it is. */
export function tokenName(encoded: string): string {
  if (encoded === "%") return "";
  return encoded.includes("%%") ? encoded : querystring.unescape(encoded);
}

/** Whether `subject` matches `pattern`, in which `*` stands for one token and `>` for the rest. */
export function matches(pattern: string, subject: string): boolean {
  const [wanted, tokens] = [pattern.split("."), subject.split(".")];
  const fits = wanted.at(-1) === ">" ? tokens.length >= wanted.length : tokens.length === wanted.length;
  return fits && wanted.every((each, index) => each === ">" || each === "*" || each === tokens[index]);
}

const join = (...tokens: string[]) => [PREFIX, ...tokens].join(".");

/** The subjects of the messages. Arguments are names, not tokens; undefined is a wildcard. */
export const subjects = {
  /** `action` as in Docker's events, where `exec_create: COMMAND` has a part that is not in the subject. */
  events: (cluster?: string, type?: string, action?: string) =>
    join(one(cluster), "events", one(type), one(action?.split(":")[0])),
  taskLogs: (cluster?: string, service?: string, slot?: string) =>
    join(one(cluster), "logs", one(service), one(slot)),
  containerLogs: (cluster?: string, node?: string, container?: string) =>
    join(one(cluster), "container-logs", one(node), one(container)),
  stats: (cluster?: string, node?: string) => join(one(cluster), "stats", one(node)),
};

function one(name: string | undefined): string {
  return name === undefined ? "*" : token(name);
}
