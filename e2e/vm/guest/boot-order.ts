import assert from "node:assert/strict";
import { appendFileSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Check, Group } from "./suite.ts";
import { api, CONFIG, docker, FILES, get, note, ok, property, run, until } from "./tools.ts";

const STATE = "/var/lib/creel-check-boot";
const ADDRESS = "192.168.77.1";
const SITE = "http://10.0.2.15:8081/";
const VPN_UNIT = "wg-quick@wg0.service";
/** wg-quick hangs until this file exists. */
const VPN_GATE = "/run/creel-check-vpn";
const VPN_FILES = ["/usr/bin/wg", "/usr/bin/wg-quick", "/lib/systemd/system/wg-quick@.service"];
const IP = "/usr/local/bin/ip";
/** The dash has to be escaped in the names of units. */
const MOUNT = "/mnt/late-disk";
const MOUNT_UNIT = "mnt-late\\x2ddisk.mount";
/** It stops slowly, so that units without an ordering dependency would stop before it. */
const WRITER =
  "trap 'sleep 5; echo stop >> /data/log; exit' TERM; echo start >> /data/log; while :; do sleep 1; done";
const WAIT_SECONDS = 300;

const read = (path: string): string => readFileSync(path, "utf8").trim();
const stateOf = async (unit: string): Promise<string> => (await run("systemctl", "is-active", unit)).stdout;
const attachDisk = (): Promise<string> => ok("losetup", "--find", `${STATE}/disk`);
const siteAnswers = (): Promise<string> => until("the site answers", () => get(SITE), WAIT_SECONDS);

function ingressMtu(): string {
  const name = readdirSync("/sys/class/net").find((each) => /^ci[\da-f]{6}$/.test(each));
  return read(`/sys/class/net/${name}/mtu`);
}

async function installVpn(): Promise<void> {
  const from = `${FILES}/wireguard`;
  for (const path of VPN_FILES) cpSync(from + path, path);
  const script = `#!/bin/sh\nLD_LIBRARY_PATH=${from}/usr/lib/x86_64-linux-gnu exec ${from}/bin/ip "$@"\n`;
  writeFileSync(IP, script, { mode: 0o755 });
  const config = [
    "[Interface]",
    `Address = ${ADDRESS}/24`,
    "MTU = 1420",
    `PrivateKey = ${await ok("wg", "genkey")}`,
    `PreUp = until [ -e ${VPN_GATE} ]; do sleep 2; done`,
  ];
  mkdirSync("/etc/wireguard", { mode: 0o700 });
  writeFileSync("/etc/wireguard/wg0.conf", `${config.join("\n")}\n`);
  // These checks run after multi-user.target, which would wait for it.
  await ok("systemctl", "add-wants", "creel-check.target", VPN_UNIT);
  await startVpn();
}

async function startVpn(): Promise<void> {
  writeFileSync(VPN_GATE, "");
  await ok("systemctl", "start", VPN_UNIT);
}

async function installDisk(): Promise<void> {
  cpSync("/etc/fstab", `${STATE}/fstab`);
  await ok("mkfs.ext4", "-q", "-L", "late", `${STATE}/disk`, "1G");
  appendFileSync("/etc/fstab", `LABEL=late ${MOUNT} ext4 nofail,x-systemd.device-timeout=1h 0 0\n`);
  await ok("systemctl", "daemon-reload");
  await attachDisk();
  await ok("systemctl", "start", MOUNT_UNIT);
}

const stopOrder: Check = {
  name: "the shutdown stopped creeld, then the containers, and only then the VPN and the disk",
  async check() {
    const filters = [`_BOOT_ID=${read(`${STATE}/boot`).replaceAll("-", "")}`, "_PID=1", "JOB_TYPE=stop"];
    const journal = await ok(
      "journalctl",
      "--merge",
      "-o",
      "json",
      "--output-fields=UNIT,JOB_RESULT",
      ...filters,
    );
    const events = journal.split("\n").map((line) => {
      const { UNIT, JOB_RESULT = "begins" } = JSON.parse(line);
      return `${UNIT} ${JOB_RESULT}`;
    });
    note(events.filter((event) => /creel|wg-quick|late/.test(event)).join("\n"));
    for (const [first, second] of [
      ["creeld.service", "creel-containers.service"],
      ["creel-containers.service", VPN_UNIT],
      ["creel-containers.service", MOUNT_UNIT],
    ]) {
      const done = events.lastIndexOf(`${first} done`);
      assert.ok(done >= 0 && done < events.lastIndexOf(`${second} begins`), `${first} before ${second}`);
    }
  },
};

const lateVpn: Check = {
  name: "a site does not wait for the VPN, and creeld takes its address without a restart",
  async check() {
    let restarts: string;
    try {
      await siteAnswers();
      // Under emulation, the engine's first start may exceed creeld's timeout.
      restarts = await property("NRestarts");
      assert.equal(await stateOf(VPN_UNIT), "activating");
      assert.equal(await stateOf("creel-vpn.target"), "active");
    } finally {
      await startVpn();
    }
    assert.match(await until("metrics", () => get(`http://${ADDRESS}:9323/metrics`)), /^# HELP/m);
    const leads = async () =>
      (await docker("node", "ls", "--format", "{{.Status}} {{.ManagerStatus}}")) === "Ready Leader";
    await until("the node leads", leads, WAIT_SECONDS);
    await siteAnswers();
    assert.equal(ingressMtu(), read(`${STATE}/mtu`));
    assert.equal(await property("NRestarts"), restarts);
  },
};

const lateDisk: Check = {
  name: "only the disk's service waits for it, and then starts by itself with its data",
  async check() {
    await siteAnswers();
    const reason = async () => {
      const problems = JSON.stringify((await api<{ Problems: unknown }>("GET", "/creel/status")).Problems);
      assert.match(problems, new RegExp(`${MOUNT}.*not mounted`));
      return problems;
    };
    note(await until("the status names the disk", reason, WAIT_SECONDS));
    assert.equal(await docker("ps", "-q", "--filter", "name=writer"), "");
    assert.deepEqual(readdirSync(MOUNT), []);
    await attachDisk();
    const hasStarted = async () => {
      assert.equal(read(`${MOUNT}/log`), "start\nstop\nstart");
      return true;
    };
    await until("the service starts on its data", hasStarted, WAIT_SECONDS);
    const dependents = () => ok("systemctl", "show", "--property=Before", MOUNT_UNIT);
    await until("the next shutdown is ordered", async () => (await dependents()).includes("creel-mount-"));
  },
};

const conntrack: Check = {
  name: "the conntrack table has the size for a server",
  async check() {
    await api("GET", "/version");
    for (const name of ["max", "buckets"]) {
      const size = read(`/proc/sys/net/netfilter/nf_conntrack_${name}`);
      assert.ok(Number(size) > 131_072, `${name} is ${size}`);
    }
  },
};

/**
 * A cluster on wg0 with a service on a `nofail` disk. After the reboot, both are absent until a check brings them
 * up.
 */
export const bootOrderChecks: Group = {
  name: "with a late VPN and a late disk",
  reboot: true,
  async before() {
    for (const path of [STATE, "/var/log/journal"]) mkdirSync(path, { recursive: true });
    await ok("journalctl", "--flush");
    writeFileSync(`${STATE}/boot`, read("/proc/sys/kernel/random/boot_id"));
    await installVpn();
    await installDisk();
    await docker("swarm", "init", "--advertise-addr", ADDRESS);
    const create = ["service", "create", "--detach", "--no-resolve-image", "--stop-grace-period=1m"];
    await docker(...create, "--name=site", "--publish=8081:8080", "whoami");
    await docker(
      ...create,
      "--name=writer",
      `--mount=type=bind,src=${MOUNT},dst=/data`,
      "busybox",
      "sh",
      "-c",
      WRITER,
    );
    await until("the service writes", async () => read(`${MOUNT}/log`) === "start", WAIT_SECONDS);
    await siteAnswers();
    writeFileSync(`${STATE}/mtu`, ingressMtu());
    writeFileSync(CONFIG, JSON.stringify({ "metrics-addr": `${ADDRESS}:9323` }));
    await api("POST", "/creel/node/shutdown");
  },
  async after() {
    await docker("swarm", "leave", "--force");
    await until("no containers", async () => (await docker("ps", "-aq")) === "");
    await startVpn();
    await ok("systemctl", "disable", "--now", VPN_UNIT);
    await ok("systemctl", "stop", MOUNT_UNIT);
    const device = await ok("losetup", "--noheadings", "--output=NAME", "--associated", `${STATE}/disk`);
    if (device) await ok("losetup", "--detach", device);
    cpSync(`${STATE}/fstab`, "/etc/fstab");
    for (const path of [...VPN_FILES, IP, "/etc/wireguard", CONFIG, STATE])
      rmSync(path, { recursive: true, force: true });
    await ok("systemctl", "daemon-reload");
    await ok("systemctl", "restart", "creeld");
  },
  items: [stopOrder, conntrack, lateVpn, lateDisk],
};
