import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { program } from "../clients/cli.ts";

/** Replaces the /etc/resolv.conf that a host inherits from this machine, so that no DNS query leaves the lab. */
export function setResolvConf(lab: Lab, node: string, text: string): void {
  const file = join(lab.dir, node, "resolv.conf");
  writeFileSync(file, text);
  const mount = 'cmp -s "$0" /etc/resolv.conf || mount --bind "$0" /etc/resolv.conf';
  const { code, stderr } = lab.exec(node, ["sh", "-c", mount, file]);
  assert.equal(code, 0, stderr);
}

/** Runs dnsmasq on a host or in a namespace of it. It resolves only `example.org` and its subdomains, to `answer`. */
export function startDnsServer(
  lab: Lab,
  node: string,
  address: string,
  answer: string,
  netns?: string,
): void {
  const enter = netns === undefined ? [] : ["nsenter", `--net=${netns}`];
  const [runner = "", ...args] = lab.commandBeside(node, [
    ...enter,
    ...["dnsmasq", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--user=root"],
    ...["--bind-interfaces", `--listen-address=${address}`, `--address=/example.org/${answer}`],
    `--pid-file=${join(lab.dir, node, `dnsmasq-${address}.pid`)}`,
  ]);
  const { code, stderr } = program(runner, args);
  assert.equal(code, 0, stderr);
}
