import { type DebianDisk, debianDisk } from "../../tools/src/vm/debian.ts";

/** Node needs libatomic1. `ip`, `nft` and `iptables` are left out, because Creel must work without them. */
const PACKAGES = ["systemd-sysv", "udev", "kmod", "libatomic1", "dmsetup", "e2fsprogs"];
const KERNEL = "linux-image-cloud-amd64";
/** Masked, to keep the boot short. The checks that need the NFS server start it. */
const NFS_UNITS = [
  "nfs-server.service",
  "nfs-client.target",
  "nfs-blkmap.service",
  "rpcbind.service",
  "rpcbind.socket",
];
const DISK = { label: "creel-root", size: "4G" };

/** Where the checkout's disk is mounted. */
const CHECKOUT_AT = "/opt/creel";
/** The serial line that results are written to; the first one is the console. */
const RESULTS = "/dev/ttyS1";

/** Files in addition to those of the packages. */
const FILES: Record<string, string> = {
  "etc/hostname": "vm\n",
  "etc/hosts": "127.0.0.1 localhost\n127.0.1.1 vm\n",
  "etc/fstab": `LABEL=creel-root / ext4 rw 0 1\nLABEL=creel-checkout ${CHECKOUT_AT} ext4 ro,x-systemd.device-timeout=10min 0 0\n`,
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
ExecStart=${CHECKOUT_AT}/node_modules/.bin/node ${CHECKOUT_AT}/e2e/vm/guest/main.ts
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

/** The root disk of the virtual machine: Debian 12 with Linux 6.1. In the long run its containers have AppArmor profiles. */
export function debianRoot(): DebianDisk {
  const masks = Object.fromEntries(NFS_UNITS.map((unit) => [`etc/systemd/system/${unit}`, ""]));
  const long = Boolean(process.env.CREEL_TEST_LONG);
  return debianDisk(long ? "vm-long" : "vm", {
    packages: [KERNEL, ...PACKAGES, "nfs-kernel-server", ...(long ? ["apparmor", "python3"] : [])],
    files: { ...FILES, ...masks },
    enabled: ENABLED,
    disk: DISK,
  });
}

/** Debian 12 with Debian 11's Linux 5.10. Debian 11 itself has too old a glibc to run the programs. */
export function oldKernelRoot(): DebianDisk {
  return debianDisk("vm-old-kernel", {
    packages: [`${KERNEL}/bullseye`, ...PACKAGES],
    extraSuite: "bullseye",
    files: FILES,
    enabled: ENABLED,
    disk: DISK,
  });
}
