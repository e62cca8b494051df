import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Machine } from "./guest/suite.ts";
import { debianRoot, oldKernelRoot } from "./root.ts";

// The machine is emulated, because /dev/kvm does not work on many hosts. It has a single CPU of an old model: protection keys
// make V8 very slow under emulation, and a second CPU wastes time in spin locks.
const MEMORY = "1280M";
/** The machine is killed after this time. In reverse order, some fixtures are set up more than once. */
export const TIMEOUT_MS =
  process.env.CREEL_TEST_LONG || process.env.CREEL_TEST_REVERSE ? 5_400_000 : 1_500_000;
/** The start timeout for services; root.ts has that for the disk. systemd's default of 90 s is too short while other tests use the CPU. */
const START_TIMEOUT = "systemd.default_timeout_start_sec=600";

/** The result of one check. */
export interface Outcome {
  ok: boolean;
  detail: string;
}

/** The results of one machine. */
export interface Report {
  outcomes: Map<string, Outcome>;
  /** The responses that the host got from the guest's port 8080. */
  fromOutside: string[];
  /** The end of the guest's console. */
  console: string;
}

function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", reject);
    server.listen(0, "127.0.0.1", () => {
      const { port } = server.address() as { port: number };
      server.close(() => resolve(port));
    });
  });
}

/** Parses the guest's report: `ok - NAME` or `not ok - NAME`, followed by details that begin with `# `. */
function parseLines(lines: string[]): Map<string, Outcome> {
  const outcomes = new Map<string, Outcome>();
  let last: Outcome | undefined;
  for (const raw of lines) {
    const line = raw.replace(/\r$/, "");
    const [, not, name] = /^(not )?ok - (.*)$/.exec(line) ?? [];
    if (name !== undefined) {
      last = { ok: not === undefined, detail: "" };
      outcomes.set(name, last);
    } else if (line.startsWith("# ") && last) last.detail += `${line.slice(2)}\n`;
  }
  return outcomes;
}

/** Further kernel parameters: which cgroups systemd mounts. */
const PARAMETERS: Record<Machine, string> = {
  "old-kernel": "",
  v2: "",
  v1: "systemd.unified_cgroup_hierarchy=0 systemd.legacy_systemd_cgroup_controller=1",
};

/** Boots Debian with this checkout, lets it run its checks, and resolves when it is off. */
export async function bootAndCheck(checkout: string, machine: Machine): Promise<Report> {
  const directory = mkdtempSync(join(tmpdir(), "creel-vm-"));
  try {
    const root = machine === "old-kernel" ? oldKernelRoot() : debianRoot();
    const port = await freePort();
    const log = join(directory, "console");
    const child = spawn(
      "qemu-system-x86_64",
      [
        ["-nodefaults", "-display", "none", "-m", MEMORY, "-smp", "1"],
        ["-machine", "q35", "-accel", "tcg", "-cpu", "Westmere"],
        ["-kernel", root.kernel, "-initrd", root.initrd],
        [
          "-append",
          `root=LABEL=creel-root rw console=ttyS0 quiet systemd.unit=creel-check.target net.ifnames=0 mitigations=off ${START_TIMEOUT} ${PARAMETERS[machine]} systemd.setenv=CREEL_VM_MACHINE=${machine}`,
        ],
        ["-drive", `file=${root.disk},format=raw,if=virtio,snapshot=on`],
        ["-drive", `file=${checkout},format=raw,if=virtio,readonly=on`],
        ["-netdev", `user,id=outside,restrict=on,hostfwd=tcp:127.0.0.1:${port}-:8080`],
        ["-device", "virtio-net-pci,netdev=outside", "-device", "virtio-rng-pci"],
        ["-serial", `file:${log}`, "-serial", "stdio"],
      ].flat(),
      { stdio: ["ignore", "pipe", "pipe"] },
    );
    const lines: string[] = [];
    const fromOutside: string[] = [];
    const live = process.env.CREEL_VM_VERBOSE !== undefined;
    for (const stream of [child.stdout, child.stderr]) {
      createInterface({ input: stream }).on("line", (line) => {
        lines.push(line);
        if (live) console.log(line);
      });
    }
    const polling = setInterval(() => {
      fetch(`http://127.0.0.1:${port}/`, { signal: AbortSignal.timeout(5000) })
        .then((answer) => answer.text())
        .then((text) => fromOutside.push(text))
        .catch(() => {});
    }, 1000);
    const overdue = setTimeout(() => child.kill("SIGKILL"), TIMEOUT_MS);
    const stop = () => child.kill("SIGKILL");
    process.once("exit", stop);
    try {
      await new Promise<void>((resolve, reject) => {
        child.once("error", reject);
        child.once("close", () => resolve());
      });
    } finally {
      clearInterval(polling);
      clearTimeout(overdue);
      process.off("exit", stop);
    }
    const output = existsSync(log) ? readFileSync(log, "utf8") : "";
    return {
      outcomes: parseLines(lines),
      fromOutside,
      console: `${output.slice(-4000)}\n${lines.slice(-40).join("\n")}`,
    };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
