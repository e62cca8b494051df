import { type DebianDisk, debianDisk } from "../../tools/src/vm/debian.ts";

/** Node needs libatomic1. Nothing of what Creel must do without: no `ip`, `nft`, `iptables`. */
const PACKAGES = [
  "linux-image-cloud-amd64",
  "systemd-sysv",
  "udev",
  "kmod",
  "libatomic1",
  "dmsetup",
  "e2fsprogs",
];

/** Where the checkout's disk is mounted. */
const CHECKOUT_AT = "/opt/creel";
/** The serial line that results are written to; the first one is the console. */
const RESULTS = "/dev/ttyS1";

/** Beside what the packages bring. */
const FILES: Record<string, string> = {
  "etc/hostname": "vm\n",
  "etc/hosts": "127.0.0.1 localhost\n127.0.1.1 vm\n",
  "etc/fstab": `LABEL=creel-root / ext4 rw 0 1\nLABEL=creel-checkout ${CHECKOUT_AT} ext4 ro 0 0\n`,
  "etc/systemd/network/20-wired.network":
    "[Match]\nName=en* eth*\n[Network]\nDHCP=ipv4\nLinkLocalAddressing=no\n",
  "etc/systemd/system/creel-check.service": `[Unit]
Description=Checks of Creel
After=multi-user.target systemd-networkd-wait-online.service
Wants=systemd-networkd-wait-online.service
SuccessAction=poweroff
FailureAction=poweroff
[Service]
Type=oneshot
ExecStart=${CHECKOUT_AT}/node_modules/node/bin/node ${CHECKOUT_AT}/e2e/vm/guest/main.ts
StandardOutput=tty
StandardError=tty
TTYPath=${RESULTS}
[Install]
WantedBy=creel-check.target
`,
  "etc/systemd/system/creel-check.target": `[Unit]
Description=A machine that is up and being checked
Requires=multi-user.target
After=multi-user.target
`,
};
const ENABLED = {
  "multi-user.target": ["/lib/systemd/system/systemd-networkd.service"],
  "creel-check.target": ["/etc/systemd/system/creel-check.service"],
};

/** The root of the virtual machine. */
export function debianRoot(): DebianDisk {
  return debianDisk("vm", {
    packages: PACKAGES,
    files: FILES,
    enabled: ENABLED,
    disk: { label: "creel-root", size: "4G" },
  });
}
