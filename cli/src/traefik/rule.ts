// Parses a Traefik router's rule into hosts, paths and client addresses.
import { ANY_HOST } from "@creel/shared/policy";

/** Thrown for a Traefik setting that Creel's labels cannot express. */
export class Untranslatable extends Error {}

/** The requests to one of these hosts and paths, from one of these clients. An empty list stands for all. */
export interface Match {
  /** A wildcard's `*` is preceded by the character class that it matches: `[a-z]*.example`. */
  hosts: string[];
  paths: string[];
  clients: string[];
}

const ALL: Match = { hosts: [], paths: [], clients: [] };
const MAX_MATCHES = 100;
const MAX_TOKENS = 1_000;
const TOKEN = /\w+\((?:\s*(?:`[^`]*`|"[^"]*")\s*,?)*\s*\)|&&|\|\||\S/g;

/** The hosts in Creel's syntax. */
export function hostsOf({ hosts }: Match): string[] {
  return hosts.length > 0 ? [...new Set(hosts.map((host) => host.replace(/^.*\*/, "*")))] : [ANY_HOST];
}

/** Whether Traefik would match this lowercase host. */
export function matchesHost({ hosts }: Match, host: string): boolean {
  const fits = (each: string): boolean => {
    const [, characterClass, domain] = /^(.*)\*(.*)/.exec(each.toLowerCase()) ?? [];
    if (domain === undefined) return each.toLowerCase() === host;
    const name = host.slice(0, host.length - domain.length);
    return host.endsWith(domain) && (regExpOf(`^${characterClass || "[^.]"}+$`)?.test(name) ?? true);
  };
  return hosts.length === 0 || hosts.some(fits);
}

/** Compiles a Go regular expression; undefined if it is invalid in JavaScript. */
export function regExpOf(pattern: string): RegExp | undefined {
  try {
    return new RegExp(
      pattern.replace(/^\(\?i\)/, "").replaceAll("(?P<", "(?<"),
      pattern.startsWith("(?i)") ? "i" : "",
    );
  } catch {
    // Callers fall back to the safe assumption.
    return undefined;
  }
}

/** All hosts that a rule may match, also one that cannot be translated. */
export function possibleHosts(rule: string): string[] {
  try {
    return matchesOf(rule, true).flatMap(hostsOf);
  } catch (error) {
    if (error instanceof Untranslatable) return [ANY_HOST];
    throw error;
  }
}

/**
 * Parses a rule into its alternatives, merging those that differ in only one field. With `isApproximate`, only host conditions
 * count, and all others match every request.
 */
export function matchesOf(rule: string, isApproximate = false): Match[] {
  const tokens = rule.match(TOKEN) ?? [];
  const unreadable = () => new Untranslatable(`the rule ${rule.slice(0, 200)}`);
  const skip = (token: string): boolean => tokens[0] === token && tokens.shift() === token;
  function parseOr(): Match[] {
    const matches = parseAnd();
    while (skip("||")) matches.push(...parseAnd());
    return matches;
  }
  function parseAnd(): Match[] {
    let matches = parseTerm();
    while (skip("&&")) {
      const others = parseTerm();
      matches = matches.flatMap((match) => others.map((other) => intersect(match, other)));
      if (matches.length > MAX_MATCHES) throw unreadable();
    }
    return matches;
  }
  function parseTerm(): Match[] {
    if (isApproximate && skip("!")) return parseTerm().slice(0, 1).fill(ALL);
    if (!skip("(")) {
      const token = tokens.shift() ?? "";
      if (isApproximate) return [(/^host/i.test(token) && matcherOf(token)) || ALL];
      return [matcherOf(token) ?? fail(unreadable())];
    }
    const matches = parseOr();
    return skip(")") ? matches : fail(unreadable());
  }
  function intersect(a: Match, b: Match): Match {
    const either = (key: keyof Match) =>
      a[key].length > 0 && b[key].length > 0 && !isApproximate ? fail(unreadable()) : [...a[key], ...b[key]];
    return { hosts: either("hosts"), paths: either("paths"), clients: either("clients") };
  }
  if (tokens.length > MAX_TOKENS) throw unreadable();
  const matches = parseOr();
  if (tokens.length > 0) throw unreadable();
  return merged(merged(merged(matches, "clients"), "hosts"), "paths");
}

function fail(error: Error): never {
  throw error;
}

function matcherOf(token: string): Match | undefined {
  const name = /^\w+(?=\()/.exec(token)?.[0].toLowerCase();
  const values = [...token.matchAll(/`([^`]*)`|"([^"]*)"/g)].map(([, a, b]) => a ?? b ?? "");
  if (values.length === 0) return undefined;
  if (name === "host" || name === "hostheader") return { ...ALL, hosts: values };
  if (name === "pathprefix") return { ...ALL, paths: values };
  if (name === "clientip") return { ...ALL, clients: values };
  if (name === "path")
    throw new Untranslatable(`the rule ${token}: routes match a path prefix, not an exact path`);
  const hosts = name === "hostregexp" ? values.flatMap(wildcardOf) : [];
  return hosts.length === values.length ? { ...ALL, hosts } : undefined;
}

/** Patterns for any host, and for any subdomain, in the syntax of Traefik 2 or 3. */
function wildcardOf(pattern: string): string[] {
  const anyName = /^\^?(?:\{\w+(?::(\.|\[[^\]]+\])[+*])?\}|(\.|\[[^\]]+\])[+*])((?:\\?\.[\w-]+)*)\$?$/;
  const [, inBraces, characterClass = inBraces ?? "", domain] = anyName.exec(pattern) ?? [];
  return domain === undefined ? [] : [`${characterClass}*${domain.replaceAll("\\", "")}`];
}

function merged(matches: Match[], key: keyof Match): Match[] {
  const groups = new Map<string, Match>();
  for (const match of matches) {
    const id = JSON.stringify({ ...match, [key]: match[key].length > 0 });
    groups.set(id, { ...match, [key]: [...new Set([...(groups.get(id)?.[key] ?? []), ...match[key]])] });
  }
  return [...groups.values()];
}
