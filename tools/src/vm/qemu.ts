import { spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import type { DebianDisk } from "./debian.ts";

const KVM_PROBE_MS = 10_000;
const STOP_MS = 300_000;

/** Hardware virtualization (`kvm`), or CPU emulation (`tcg`), which is about twenty times slower. */
export type Accelerator = "kvm" | "tcg";

/** A virtual machine's files and settings. */
export interface Machine {
  disk: string;
  console: string;
  pidfile: string;
  /** QEMU's QMP socket. */
  control: string;
  /** The host's TAP interface for it. */
  tap: string;
  mac: string;
  memory: string;
  accelerator: Accelerator;
}

const processor = (accelerator: Accelerator) =>
  // Emulated protection keys make V8 slow, so use an old CPU model without them.
  accelerator === "kvm" ? ["-accel", "kvm", "-cpu", "host"] : ["-accel", "tcg", "-cpu", "Westmere"];

/** Whether a kernel boots with KVM: some machines have a /dev/kvm that does not work. */
export async function findAccelerator({ kernel }: DebianDisk): Promise<Accelerator> {
  if (!existsSync("/dev/kvm")) return "tcg";
  const options = ["-nodefaults", "-no-reboot", "-display", "none", "-m", "256M", "-machine", "q35"];
  const boot = ["-kernel", kernel, "-append", "console=ttyS0 panic=-1", "-serial", "stdio"];
  const child = spawn("qemu-system-x86_64", [...options, ...processor("kvm"), ...boot], {
    stdio: ["ignore", "pipe", "ignore"],
  });
  const isBooting = new Promise<boolean>((resolve) => {
    child.stdout.once("data", () => resolve(true));
    child.once("error", () => resolve(false));
    child.once("close", () => resolve(false));
  });
  const timer = new AbortController();
  const timeout = delay(KVM_PROBE_MS, false, { signal: timer.signal }).catch(() => false);
  const works = await Promise.race([isBooting, timeout]);
  timer.abort();
  child.kill("SIGKILL");
  return works ? "kvm" : "tcg";
}

/** Switches a machine on, with further `parameters` for its kernel. */
export function switchOn(
  machine: Machine,
  { kernel, initrd }: DebianDisk,
  label: string,
  parameters = "",
): void {
  rmSync(machine.control, { force: true });
  const { status, stderr } = spawnSync(
    "qemu-system-x86_64",
    [
      ["-nodefaults", "-display", "none", "-daemonize", "-pidfile", machine.pidfile],
      ["-machine", "q35", "-m", machine.memory, "-smp", "1", ...processor(machine.accelerator)],
      ["-kernel", kernel, "-initrd", initrd],
      // With systemd's default timeout, an emulated machine fails to boot on a busy host.
      [
        "-append",
        `root=LABEL=${label} rw console=ttyS0 net.ifnames=0 mitigations=off systemd.default_timeout_start_sec=900 ${parameters}`,
      ],
      ["-drive", `file=${machine.disk},format=raw,if=virtio`],
      ["-netdev", `tap,id=net,ifname=${machine.tap},script=no,downscript=no`],
      ["-device", `virtio-net-pci,netdev=net,mac=${machine.mac}`, "-device", "virtio-rng-pci"],
      ["-chardev", `file,id=console,path=${machine.console},append=on`, "-serial", "chardev:console"],
      ["-qmp", `unix:${machine.control},server=on,wait=off`],
    ].flat(),
    { encoding: "utf8" },
  );
  if (status !== 0) throw new Error(`qemu-system-x86_64: ${stderr.trim() || `exit status ${status}`}`);
}

/** The machine's process; undefined if it is off. */
export function processOf({ pidfile, disk }: Machine): number | undefined {
  try {
    const pid = Number(readFileSync(pidfile, "utf8"));
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(disk) ? pid : undefined;
  } catch {
    return undefined;
  }
}

/** Presses the machine's power button, and resolves when it has shut down. */
export async function shutDown(machine: Machine): Promise<void> {
  const socket = connect(machine.control);
  const failed = new Promise<never>((_, reject) => socket.once("error", reject));
  socket.resume();
  socket.write('{"execute":"qmp_capabilities"}{"execute":"system_powerdown"}');
  await Promise.race([failed, whenOff(machine, STOP_MS)]).finally(() => socket.destroy());
}

/** Simulates a power failure. */
export async function cutPower(machine: Machine): Promise<void> {
  const pid = processOf(machine);
  if (pid === undefined) return;
  process.kill(pid, "SIGKILL");
  await whenOff(machine, KVM_PROBE_MS);
}

async function whenOff(machine: Machine, ms: number): Promise<void> {
  const end = Date.now() + ms;
  while (processOf(machine) !== undefined) {
    if (Date.now() > end)
      throw new Error(`the machine is still on after ${ms / 1000} s; see ${machine.console}`);
    await delay(100);
  }
}
