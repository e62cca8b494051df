// Probes the nodes' route ports from the client, which is outside the provider's firewall, as visitors are.
import { portsText } from "@creel/shared/firewall";
import { isReachable } from "@creel/shared/reachable";
import { DaemonError } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { sshAddress } from "../ssh/address.ts";

const CONNECT_TIMEOUT_MS = 4_000;

/** Why visitors cannot connect to nodes, each with its fix. */
export async function exposureProblems(client: Client): Promise<string[]> {
  const nodes = await client.call("GET /creel/routes/exposure").catch((error: unknown) => {
    // This check is unavailable on workers and during elections.
    if (error instanceof DaemonError) return [];
    throw error;
  });
  const known = nodes.flatMap(({ Cause, Unchecked, Hostname }) =>
    Unchecked ? `the firewall of ${Hostname} could not be checked: run creel doctor there` : (Cause ?? []),
  );
  const usesProxy = process.env.https_proxy || process.env.HTTPS_PROXY;
  if (nodes.length === 0 || client.host.socketPath !== undefined || usesProxy) return known;
  const attempts = nodes.map(({ PublicAddress, Open, Hostname }) =>
    probePorts(PublicAddress, Open, Hostname),
  );
  // Behind NAT, the only known address is the one at which this client reaches a manager.
  if (nodes.every(({ PublicAddress }) => !PublicAddress)) {
    const ports = nodes.map(({ Open }) => Open).reduce((a, b) => a.filter((port) => b.includes(port)));
    attempts.push(probePorts(await managerAddress(client), ports, "the cluster"));
  }
  return [...known, ...(await Promise.all(attempts)).flat()];
}

/** Undefined for a tunnel. */
async function managerAddress({ host: { ssh, host } }: Client): Promise<string | undefined> {
  const address = ssh ? await sshAddress(ssh, { direct: true }) : host;
  return address && /^(127\.|localhost$|\[?::1\]?$)/.test(address) ? undefined : address;
}

async function probePorts(address: string | undefined, ports: number[], name: string): Promise<string[]> {
  if (!address) return [];
  const results = await Promise.all(
    ports.map((port) => isReachable(`${address}:${port}`, CONNECT_TIMEOUT_MS)),
  );
  const closed = ports.filter((_, i) => !results[i]);
  if (closed.length === 0) return [];
  return [
    `this computer cannot connect to ${portsText(closed)} of ${name} at ${address}: check your provider's firewall or security group`,
  ];
}
