// Follows a visitor's first packet through the rules of a firewall. In doubt, a port counts as open.

/** A new IPv4 TCP connection from an unknown client. */
export interface Visit {
  port: number;
  /** It is on its way to any published port of a container. */
  isForwarded?: boolean;
  /** The interface of the default route. */
  uplink: string | undefined;
  /** All interfaces that are up and have an address. */
  interfaces: string[];
}

/** Whether a condition holds. `port`: yes, and it names the port. `some`: only for certain clients. */
export type Match = "yes" | "port" | "some" | "maybe" | "no";

/** A rule that decides something, with its conditions evaluated for one visit. */
export interface Rule {
  matches: Match[];
  action: "accept" | "drop" | "return" | { chain: string; returns: boolean };
}

/** `restricted`: a rule opens this very port to certain clients, such as a CDN. */
export type Access = "open" | "restricted" | "closed";

type Outcome = "accept" | "accept-port" | "restricted" | "drop" | "return";

/** What a base chain with this policy does with the visit. */
export function accessBy(chains: Map<string, Rule[]>, base: string, policy: "accept" | "drop"): Access {
  const known = new Map<string, Set<Outcome>>();

  function outcomesOf({ action }: Rule, namesPort: boolean): Outcome[] {
    if (typeof action === "string") return [action === "accept" && namesPort ? "accept-port" : action];
    return [...walk(action.chain, namesPort)];
  }

  function walk(chain: string, namesPort: boolean): Set<Outcome> {
    const key = `${namesPort} ${chain}`;
    const possible = known.get(key) ?? new Set<Outcome>();
    if (known.has(key)) return possible;
    known.set(key, possible);
    for (const rule of chains.get(chain) ?? []) {
      const { matches, action } = rule;
      if (matches.includes("no")) continue;
      const outcomes = outcomesOf(rule, namesPort || matches.includes("port"));
      if (matches.includes("some")) {
        if (outcomes.includes("accept-port") || outcomes.includes("restricted")) possible.add("restricted");
        continue;
      }
      const comesBack = typeof action !== "string" && action.returns && outcomes.includes("return");
      for (const each of outcomes) if (each !== "return" || !comesBack) possible.add(each);
      if (!comesBack && !matches.includes("maybe")) return possible;
    }
    return possible.add("return");
  }

  const outcomes = [...walk(base, false)].map((each) => (each === "return" ? policy : each));
  if (outcomes.includes("accept") || outcomes.includes("accept-port")) return "open";
  return outcomes.includes("restricted") ? "restricted" : "closed";
}

/** A condition whose result is certain. */
export const certain = (holds: boolean): Match => (holds ? "yes" : "no");

/** The opposite condition. */
export function negated(match: Match): Match {
  return match === "some" || match === "maybe" ? "maybe" : certain(match === "no");
}

/** A condition on the incoming interface. Names may end with a wildcard. */
export function interfaceMatch(names: string[], { uplink, interfaces }: Visit): Match {
  if (names.every((name) => name === "lo")) return "no";
  if (uplink === undefined) return "maybe";
  const isNamed = (link: string): boolean =>
    names.some((name) => (/[+*]$/.test(name) ? link.startsWith(name.slice(0, -1)) : name === link));
  if (isNamed(uplink)) return "yes";
  return interfaces.some(isNamed) ? "some" : "no";
}
