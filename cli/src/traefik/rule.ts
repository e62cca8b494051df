// The rule of a Traefik router, as hosts and paths.

/** What has no equivalent among Creel's labels. */
export class Untranslatable extends Error {}

/** The requests to one of these hosts and paths, from one of these clients. An empty list stands for all. */
export interface Match {
  hosts: string[];
  paths: string[];
  clients: string[];
}

const ALL: Match = { hosts: [], paths: [], clients: [] };
const MAX_MATCHES = 100;
const MAX_TOKENS = 1_000;
const TOKEN = /\w+\((?:\s*(?:`[^`]*`|"[^"]*")\s*,?)*\s*\)|&&|\|\||\S/g;

/** The rule's alternatives; those that differ only in their hosts, or only in their paths, are one. */
export function matchesOf(rule: string): Match[] {
  const tokens = rule.match(TOKEN) ?? [];
  const unreadable = () => new Untranslatable(`the rule ${rule.slice(0, 200)}`);
  const skip = (token: string): boolean => tokens[0] === token && tokens.shift() === token;
  function any(): Match[] {
    const matches = all();
    while (skip("||")) matches.push(...all());
    return matches;
  }
  function all(): Match[] {
    let matches = one();
    while (skip("&&")) {
      const others = one();
      matches = matches.flatMap((match) => others.map((other) => both(match, other)));
      if (matches.length > MAX_MATCHES) throw unreadable();
    }
    return matches;
  }
  function one(): Match[] {
    if (!skip("(")) return [matcherOf(tokens.shift() ?? "") ?? fail(unreadable())];
    const matches = any();
    return skip(")") ? matches : fail(unreadable());
  }
  function both(a: Match, b: Match): Match {
    const either = (key: keyof Match) =>
      a[key].length > 0 && b[key].length > 0 ? fail(unreadable()) : [...a[key], ...b[key]];
    return { hosts: either("hosts"), paths: either("paths"), clients: either("clients") };
  }
  if (tokens.length > MAX_TOKENS) throw unreadable();
  const matches = any();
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
  if (name === "path") throw new Untranslatable(`the rule ${token}: a route has a prefix, not one path`);
  const hosts = name === "hostregexp" ? values.flatMap(wildcardOf) : [];
  return hosts.length === values.length ? { ...ALL, hosts } : undefined;
}

/** Patterns for any host, and for any subdomain, in the syntax of Traefik 2 or 3. */
function wildcardOf(pattern: string): string[] {
  const anyName = /^\^?(?:\{\w+(?::(?:\.|\[[^\]]+\])[+*])?\}|(?:\.|\[[^\]]+\])[+*])((?:\\?\.[\w-]+)*)\$?$/;
  const domain = anyName.exec(pattern)?.[1];
  return domain === undefined ? [] : [`*${domain.replaceAll("\\", "")}`];
}

function merged(matches: Match[], key: keyof Match): Match[] {
  const groups = new Map<string, Match>();
  for (const match of matches) {
    const id = JSON.stringify({ ...match, [key]: match[key].length > 0 });
    groups.set(id, { ...match, [key]: [...new Set([...(groups.get(id)?.[key] ?? []), ...match[key]])] });
  }
  return [...groups.values()];
}
