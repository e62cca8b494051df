// The commands that let other nodes through a host's firewall.

/** The traffic that a node must accept from other nodes. */
export interface NodeTraffic {
  /** The other nodes' addresses. */
  sources: string[];
  tcp: number[];
  udp: number[];
}

const PROTOCOLS = ["tcp", "udp"] as const;
// Nodes ping each other on the ingress network. ufw and firewalld accept that by default.
const IPTABLES_PINGS = "-I INPUT -i ci+ -p icmp -j ACCEPT";
const NFTABLES_PINGS = 'iifname "ci*" ip protocol icmp accept';

/** How to accept the pings of other nodes. */
export const PING_ADVICE = `run \`iptables ${IPTABLES_PINGS}\` on these nodes or add \`${NFTABLES_PINGS}\` to their nftables input chain`;

/** The command for ufw. */
export function ufwNodeRules(traffic: NodeTraffic): string {
  return traffic.sources
    .flatMap((source) =>
      PROTOCOLS.map((each) => `ufw allow proto ${each} from ${source} to any port ${traffic[each]}`),
    )
    .join(" && ");
}

/** The command for firewalld. Rich rules keep the nodes in their current zone, where the route ports are open to them. */
export function firewalldNodeRules(traffic: NodeTraffic): string {
  const ports = PROTOCOLS.flatMap((each) => traffic[each].map((port) => `port=${port} protocol=${each}`));
  const rules = traffic.sources.flatMap((source) =>
    ports.map((port) => `--add-rich-rule='rule family=ipv4 source address=${source} port ${port} accept'`),
  );
  return `firewall-cmd --permanent ${rules.join(" ")} && firewall-cmd --reload`;
}

/** The command for one of the iptables programs. */
export function iptablesNodeRules(program: string, traffic: NodeTraffic): string {
  const rules = PROTOCOLS.map(
    (each) => `-I INPUT -s ${traffic.sources} -p ${each} -m multiport --dports ${traffic[each]} -j ACCEPT`,
  );
  return [...rules, IPTABLES_PINGS].map((rule) => `${program} ${rule}`).join(" && ");
}

/** The command for an nftables chain, which is given as `FAMILY TABLE NAME`. */
export function nftablesNodeRules(chain: string, traffic: NodeTraffic): string {
  const rules = PROTOCOLS.map(
    (each) => `ip saddr { ${traffic.sources} } ${each} dport { ${traffic[each]} } accept`,
  );
  return `nft '${[...rules, NFTABLES_PINGS].map((rule) => `insert rule ${chain} ${rule}`).join("; ")}'`;
}
