import { invalid } from "@creel/shared";

/** The kernel's capabilities, without the prefix CAP_. */
const CAPABILITIES = new Set(
  `AUDIT_CONTROL AUDIT_READ AUDIT_WRITE BLOCK_SUSPEND BPF CHECKPOINT_RESTORE CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER
  FSETID IPC_LOCK IPC_OWNER KILL LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN NET_BIND_SERVICE
  NET_BROADCAST NET_RAW PERFMON SETFCAP SETGID SETPCAP SETUID SYSLOG SYS_ADMIN SYS_BOOT SYS_CHROOT SYS_MODULE SYS_NICE
  SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG WAKE_ALARM ALL`.split(/\s+/),
);

/**
 * Validates and returns capability names, which are case-insensitive and may have the prefix CAP_. Throws for
 * an unknown one, as the engine would at start.
 */
export function checkCapabilities(names: string[]): string[] {
  const plain = names.map((name) => name.trim().toUpperCase().replace(/^CAP_/, ""));
  const unknown = plain.find((name) => !CAPABILITIES.has(name));
  if (unknown === undefined) return names;
  throw invalid(`invalid capability: "CAP_${unknown}"`);
}
