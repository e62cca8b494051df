// The open connections of a service's replicas, and whether they are spread evenly.
import { maxOf, type WhyCause } from "@creel/shared";
import type { ContainerUsage } from "@creel/shared/api/usage";
import { newCause } from "../causes/format.ts";

/** Half of them are those with the most connections, and half those with the fewest. */
const MAX_LISTED = 10;
/** Fewer connections differ by chance. */
const MANY = 10;
const CONNECTIONS_FACTOR = 4;
/** Bytes per second. Health checks and keepalives stay below this. */
const BUSY = 1_000;
const TRAFFIC_FACTOR = 10;

type Replica = Pick<ContainerUsage, "Name" | "Connections" | "NetworkIn" | "Requests">;

const openOf = ({ Connections = 0 }: Replica): number => Connections;

/** Nothing while no connection is open. `shouldBeEven`: the service's balancer takes its replicas in turn. */
export function connectionCauses(replicas: Replica[], shouldBeEven: boolean): WhyCause[] {
  const servers = replicas
    .filter(({ Connections }) => Connections !== undefined)
    .sort((a, b) => openOf(b) - openOf(a) || a.Name.localeCompare(b.Name, "en", { numeric: true }));
  if (!servers.some(openOf)) return [];
  const counts = servers.map((each) => `${each.Name} ${openOf(each)}`);
  if (counts.length > MAX_LISTED) counts.splice(MAX_LISTED / 2, counts.length - MAX_LISTED, "…");
  const causes = [newCause("connections", 0, `open connections: ${counts.join(", ")}`)];
  if (shouldBeEven && isUneven(servers)) {
    const advice = "for gRPC, connect to tasks.NAME with round_robin, and set a maximum connection age";
    const text = `the connections are very uneven, and a long-lived one stays on its replica: ${advice}`;
    causes.push(newCause("uneven", 0, text));
  }
  return causes;
}

/** Whether a replica has only a fraction of another's pool, or is idle while another works for a few channels. */
function isUneven(servers: Replica[]): boolean {
  const most = maxOf(servers.map(openOf));
  const traffic = maxOf(servers.filter(openOf).map(({ NetworkIn }) => NetworkIn));
  const isNeglected = (replica: Replica): boolean =>
    (most >= MANY && openOf(replica) * CONNECTIONS_FACTOR <= most) ||
    (traffic >= BUSY && openOf(replica) === 0 && replica.NetworkIn * TRAFFIC_FACTOR <= traffic);
  // the proxy balances requests, whatever its number of connections
  return servers.some((replica) => !replica.Requests && isNeglected(replica));
}
