// Simulates cloud providers' networks for a lab's hosts. They connect to a router in an isolated network namespace.
// The user's computer is in that namespace too, so no packet for a simulated public address can leave this machine.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { type Cli, cliOf, program } from "../clients/cli.ts";
import type { SshClient } from "../clients/ssh-client.ts";
import { loadTestImages } from "../images/images.ts";
import { recordNamespace } from "../inspect/wire.ts";
import { requireStatus } from "../wait.ts";
import { useLab } from "./fixture.ts";
import { SshHosts } from "./ssh-hosts.ts";

/** The address of the user's computer, which is also the gateway of public interfaces. */
const USER = "198.51.100.1";
/** A managed service in another subnet of the VPC. It answers HTTP on port 5432. */
export const DATABASE = "10.0.1.50";
const SERVE = `http.createServer((_, response) => response.end("database")).listen(5432, () => console.log("ready"));
  process.stdin.on("end", process.exit).resume()`;

/** The public address of `nodeN`. */
export const publicAddress = (node: string): string => `203.0.113.${node.slice(4)}`;

/** Hosts with Creel and sshd. They have no network until one of the `add` methods connects them. */
export class Cloud {
  readonly lab: Lab;
  readonly laptop: SshClient;
  /** `creel` on the user's computer. */
  readonly creel: Cli;
  readonly #router: string;

  constructor(lab: Lab, laptop: SshClient, router: ChildProcess) {
    this.lab = lab;
    this.#router = String(router.pid);
    this.laptop = laptop;
    const client = join(laptop.dir, "creel");
    writeFileSync(client, `#!/bin/sh\nexec nsenter -t ${router.pid} -n ${root}/bin/creel "$@"\n`, {
      mode: 0o755,
    });
    this.creel = cliOf(client, { ...laptop.env, https_proxy: "", HTTPS_PROXY: "" });
    this.outside(`ip link set lo up; ip address add ${USER}/32 dev lo; echo 1 > /proc/sys/net/ipv4/ip_forward
      iptables -N provider; iptables -A FORWARD -j provider; iptables -A OUTPUT -j provider`);
    for (const { name, address } of lab.nodes) {
      this.lab.sh(name, "ip address flush dev eth0; ip link set eth0 down");
      laptop.configure(`Host ${name}\n  HostName ${publicAddress(name)}\n  HostKeyAlias ${address}`);
    }
  }

  /** Runs a script on the router. Its iptables chain `provider` is the provider's firewall. */
  outside(script: string): string {
    const { code, stdout, stderr } = program("nsenter", ["-t", this.#router, "-n", "sh", "-ec", script]);
    requireStatus(code, 0, `${script}: ${stderr}`);
    return stdout.trim();
  }

  /** A visitor's request. */
  curl(args: string): string {
    return this.outside(`curl -fsS --noproxy '*' --connect-timeout 3 -m 60 ${args}`);
  }

  /** Captures the router's traffic while `work` runs. */
  record(work: () => Promise<unknown>): Promise<Buffer> {
    return recordNamespace(this.#router, join(this.lab.dir, "wire"), work);
  }

  /** A public /32 with the default route, as at Hetzner. */
  addPublic(node: string): void {
    this.#connect(node, "pub", `${publicAddress(node)}/32`, USER, "default");
  }

  /** Hetzner's private network: `nodeN` has 10.0.0.1N/32, a route to the /16, and a smaller MTU. */
  addPrivate(node: string): void {
    this.#connect(node, "priv", `10.0.0.1${node.slice(4)}/32`, "10.0.0.1", "10.0.0.0/16", 1450);
    this.outside("iptables -A FORWARD ! -i priv+ -o priv+ -j DROP");
  }

  /** A VPC as on AWS: `nodeN` has 10.0.10N.7/24 and only a default route. NAT translates its public address. */
  addToVpc(node: string): void {
    const prefix = `10.0.10${node.slice(4)}`;
    this.#connect(node, "vpc", `${prefix}.7/24`, `${prefix}.1`, "default");
    this.outside(`ip address replace ${DATABASE}/32 dev lo; ip route add ${publicAddress(node)} dev vpc-${node} src ${USER}
      iptables -t nat -A OUTPUT -d ${publicAddress(node)} -j DNAT --to ${prefix}.7`);
  }

  #connect(node: string, name: string, address: string, gateway: string, route: string, mtu = 1500): void {
    const link = `${name}-${node}`;
    // Without segmentation offload, packets have the sizes that they would have on a wire.
    const options = `mtu ${mtu} gso_max_segs 1`;
    this.outside(`ip link add ${link} ${options} type veth peer ${name} ${options} netns ${this.lab.node(node).pid}
      ip address add ${gateway}/32 dev ${link}; ip link set ${link} up; ip route add ${address.split("/")[0]} dev ${link}`);
    this.lab.sh(
      node,
      `ip address add ${address} dev ${name}; ip link set ${name} up; ip route add ${route} via ${gateway} dev ${name} onlink`,
    );
  }
}

/** Creates a cloud for the tests of one `describe`, with the lab's plain hosts. */
export function useCloud(nodes: number): () => Cloud {
  const fixture = useLab({ nodes, managers: 1, join: false });
  return useCloudOf(() => {
    const { lab } = fixture;
    const laptop = new SshHosts(lab);
    for (const { name } of lab.nodes) laptop.installCheckout(name);
    return { lab, laptop };
  });
}

/** Like {@link useCloud}, with the hosts of an earlier hook, such as servers. */
export function useCloudOf(hosts: () => { lab: Lab; laptop: SshClient }): () => Cloud {
  let router: ChildProcess | undefined;
  let cloud: Cloud;
  after(() => void router?.kill());
  before(async () => {
    const started = spawn("unshare", ["--net", process.execPath, "-e", SERVE]);
    router = started;
    await once(started.stdout, "data");
    const { lab, laptop } = hosts();
    await loadTestImages(lab);
    cloud = new Cloud(lab, laptop, started);
  });
  return () => cloud;
}
