import { Command } from "commander";
import { upTo } from "../count-option.ts";
import { sampleImages } from "../image.ts";
import { whyNoContainers } from "../setup/containers.mjs";
import { isRoot } from "../setup/sudo.mjs";
import { rerunAsRoot, sudoCaller } from "./caller.ts";
import { Lab } from "./lab.ts";
import { isUp } from "./state.ts";

const program = new Command("tools/lab")
  .enablePositionalOptions()
  .description("hosts out of namespaces, each with a real creeld and creel-engine")
  .hook("preAction", (_, command) => {
    if (command.name() !== "ls" && !isRoot()) rerunAsRoot();
  });
const withDir = (name: string, description: string) =>
  program.command(name).description(description).requiredOption("--dir <dir>", "the lab's folder");

withDir("up", "make a lab and form a cluster of it")
  .option("--nodes <n>", "hosts", upTo(200), 3)
  .option("--managers <n>", "how many of them are managers", upTo(200))
  .option(
    "--join [bool]",
    "form one cluster (--join=false: leave the hosts alone)",
    (text) => text !== "false",
    true,
  )
  .option("--disks <megabytes>", "give each host a disk of its own for its data root", upTo(1_000_000))
  .option("--flag <flag...>", "more flags for each creeld")
  .action(
    async (o: {
      dir: string;
      nodes: number;
      managers?: number;
      join: boolean;
      disks?: number;
      flag?: string[];
    }) => {
      const reason = whyNoContainers();
      if (reason) console.error(`Warning: ${reason}`);
      const managers = o.managers ?? Math.min(3, o.nodes);
      const lab = await Lab.up({
        dir: o.dir,
        nodes: o.nodes,
        managers,
        join: o.join,
        diskMegabytes: o.disks,
        flags: o.flag ?? [],
        owner: sudoCaller(),
        images: o.join ? await sampleImages() : [],
        progress: console.log,
      });
      console.log(`docker -H unix://${lab.socket("node1")} info`);
    },
  );
withDir("ls", "list the hosts").action((o: { dir: string }) => {
  for (const node of Lab.open(o.dir).nodes)
    console.log(`${node.name}\t${node.address}\t${isUp(node) ? "up" : "down"}`);
});
withDir("exec", "run a command on a host")
  .argument("<node>")
  .argument("<command...>")
  .passThroughOptions()
  .action((node: string, command: string[], o: { dir: string }) => {
    const words = command[0] === "--" ? command.slice(1) : command;
    process.exitCode = Lab.open(o.dir).execHere(node, words);
  });
const actions = {
  kill: ["lose a host: all of its processes end at once", (lab: Lab, node: string) => lab.kill(node)],
  "cut-power": [
    "kill a host and lose its page cache (needs --disks)",
    (lab: Lab, node: string) => lab.cutPower(node),
  ],
  "read-only": [
    "turn a host's disk read-only (needs --disks)",
    (lab: Lab, node: string) => lab.disk(node).turnReadOnly(),
  ],
  restart: ["start a host again", (lab: Lab, node: string) => lab.restart(node)],
  cut: ["take a host off the network", (lab: Lab, node: string) => lab.cut(node)],
  heal: ["put a host back on the network", (lab: Lab, node: string) => lab.heal(node)],
} as const;
for (const [name, [description, act]] of Object.entries(actions)) {
  withDir(name, description)
    .argument("<node>")
    .action(async (node: string, o: { dir: string }) => act(Lab.open(o.dir), node));
}
withDir("down", "end the lab and leave nothing behind").action((o: { dir: string }) =>
  Lab.open(o.dir).down(),
);

program.enablePositionalOptions();
try {
  await program.parseAsync();
} catch (error) {
  console.error(`tools/lab: ${(error as Error).message}`);
  process.exitCode = 1;
}
