import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { upTo } from "../count-option.ts";
import { root } from "../root.ts";
import { VmCluster } from "./machines.ts";

const DIR = "/var/tmp/creel-vm";

/** The newest Debian package that `npm run package` has made. */
function newestPackage(): string {
  const dir = join(root, "build/packages");
  const files = existsSync(dir) ? readdirSync(dir).filter((name) => name.endsWith(".deb")) : [];
  const [newest] = files
    .map((name) => join(dir, name))
    .sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs);
  if (newest === undefined)
    throw new Error("there is no Debian package: make one with `npm run package`, or give --package");
  return newest;
}

const program = new Command("deploy/vm").description("a cluster of virtual machines with the Debian package");
const withDir = (name: string, description: string) =>
  program.command(name).description(description).option("--dir <dir>", "the machines' folder", DIR);

withDir("up", "create machines, and a cluster of them")
  .option("--nodes <n>", "machines", upTo(50), 3)
  .option("--managers <n>", "how many of them are managers (default: 3; 1 without KVM)", upTo(50))
  .option("--package <file>", "Debian package to install (default: the newest in build/packages)")
  .option("--memory <size>", "memory of each machine", "1G")
  .action(async (o: { dir: string; nodes: number; managers?: number; package?: string; memory: string }) => {
    const cluster = await VmCluster.up({
      ...o,
      package: o.package ?? newestPackage(),
      progress: console.log,
    });
    console.log("\nTo use it with docker:");
    for (const [name, value] of Object.entries(cluster.environment("vm1")))
      console.log(`  export ${name}=${value}`);
  });
withDir("ls", "list the machines").action((o: { dir: string }) => {
  const cluster = VmCluster.open(o.dir);
  for (const { name, address } of cluster.machines)
    console.log(`${name}\t${address}\t${cluster.isOn(name) ? "on" : "off"}`);
});
const actions = {
  start: ["switch a machine on", (cluster: VmCluster, name: string) => cluster.start(name)],
  stop: ["shut a machine down", (cluster: VmCluster, name: string) => cluster.stop(name)],
  kill: ["cut a machine's power", (cluster: VmCluster, name: string) => cluster.kill(name)],
} as const;
for (const [name, [description, act]] of Object.entries(actions)) {
  withDir(name, description)
    .argument("<machine>")
    .action((machine: string, o: { dir: string }) => act(VmCluster.open(o.dir), machine));
}
withDir("down", "remove the machines, their disks and their network").action((o: { dir: string }) =>
  VmCluster.open(o.dir).down(),
);

try {
  await program.parseAsync();
} catch (error) {
  console.error(`deploy/vm: ${(error as Error).message}`);
  process.exitCode = 1;
}
