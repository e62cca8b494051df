import { spawn } from "node:child_process";
import { existsSync, readdirSync, rmdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { ContextStore, checkName, type StoredContext } from "../../config/contexts.ts";
import type { Context } from "../../context.ts";
import { forEachName } from "../../context.ts";
import { Exit } from "../../error.ts";
import { parseWholeNumber } from "../../options/values.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";

/** The metadata key that marks the context of a lab; its value is the lab's folder. */
const LAB_DIR_KEY = "CreelLab";
const DEFAULT_NAME = "lab";

interface UpOptions {
  nodes: number;
  managers?: number;
  dir?: string;
}

/** `creel lab up` */
export function up(command: Command, bind: Bind): void {
  command
    .argument("[name]", "name of the lab and of its context", DEFAULT_NAME)
    .option("--nodes <n>", "number of nodes", parseWholeNumber, 3)
    .option(
      "--managers <n>",
      "number of managers (default: 3, or all nodes if there are fewer)",
      parseWholeNumber,
    )
    .option("--dir <dir>", "directory for data and logs (default: /tmp/creel-NAME)")
    .action(
      bind(async ({ print }: Context, name: string, o: UpOptions) => {
        const store = new ContextStore();
        if (store.find(name) !== undefined)
          throw invalid(
            `context "${name}" already exists: choose another name, or remove that lab with creel lab down ${name}`,
          );
        checkName(name);
        const dir = resolve(o.dir ?? `/tmp/creel-${name}`);
        const managers = o.managers === undefined ? [] : ["--managers", String(o.managers)];
        await runLab("up", "--dir", dir, "--nodes", String(o.nodes), ...managers).finally(() =>
          removeEmptyDir(dir),
        );
        store.save(
          {
            Name: name,
            Metadata: { Description: `a lab of ${o.nodes} nodes in ${dir}`, [LAB_DIR_KEY]: dir },
            Endpoints: { docker: { Host: `unix://${join(dir, "node1/creel.sock")}`, SkipTLSVerify: false } },
          },
          {},
        );
        print(`\nThe lab is available as context "${name}" in Creel and Docker:`);
        print(`  creel -c ${name} node ls`);
        print(`  creel context use ${name}`);
        print(`  creel lab down${name === DEFAULT_NAME ? "" : ` ${name}`}`);
      }),
    );
  examples(
    command,
    "creel lab up --nodes 3",
    "creel -c lab service create --name web --replicas 3 -p 8080:8080 whoami",
  );
}

interface Row {
  lab: string;
  node: string;
  address: string;
  state: string;
  host: string;
  dir: string;
}
const view: ListView<Row> = {
  fields: {
    Lab: (row) => row.lab,
    Node: (row) => row.node,
    Address: (row) => row.address,
    State: (row) => row.state,
    Host: (row) => row.host,
    Dir: (row) => row.dir,
  },
  columns: ["Lab", "Node", "Address", "State", "Host"],
  quiet: "Lab",
};

/** `creel lab ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command, { trunc: false, quiet: "print only lab names" }).action(
    bind(async ({ print }: Context, o: ListOptions) => {
      const rows: Row[] = [];
      for (const { name, dir } of labs()) rows.push(...(await nodesOf(name, dir)));
      if (!o.quiet) for (const line of await formatList(rows, view, o)) print(line);
      else for (const { name } of labs()) print(name);
    }),
  );
  examples(command, "creel lab ls");
}

/** `creel lab down` */
export function down(command: Command, bind: Bind): void {
  command
    .argument("[name...]", `labs to remove (default: ${DEFAULT_NAME})`)
    .option("--dir <dir>", "directory of the lab, if its context no longer exists")
    .action(
      bind((context: Context, names: string[], o: { dir?: string }) => {
        if (o.dir !== undefined && names.length > 1) throw invalid("--dir applies to a single lab");
        return forEachName(context, names.length > 0 ? names : [DEFAULT_NAME], (name) => removeLab(name, o));
      }),
    );
  examples(command, "creel lab down", "creel lab down --dir /tmp/creel-lab");
}

async function removeLab(name: string, o: { dir?: string }): Promise<string> {
  const store = new ContextStore();
  const known = labs().find((each) => each.name === name);
  const dir = o.dir ?? known?.dir ?? `/tmp/creel-${name}`;
  if (!existsSync(join(dir, "lab.json")) && known === undefined)
    throw invalid(`lab "${name}" does not exist: see creel lab ls`);
  if (existsSync(join(dir, "lab.json"))) await runLab("down", "--dir", dir);
  removeEmptyDir(dir);
  if (known !== undefined) {
    if (store.current() === name) store.use("default");
    store.remove(name);
  }
  return name;
}

/** Removes a lab's folder after the lab has ended or failed to start, unless it contains other files. */
function removeEmptyDir(dir: string): void {
  if (existsSync(dir) && readdirSync(dir).length === 0) rmdirSync(dir);
}

function labs(): { name: string; dir: string }[] {
  const labDir = (context: StoredContext) => context.Metadata[LAB_DIR_KEY];
  return new ContextStore()
    .list()
    .flatMap((context) =>
      typeof labDir(context) === "string" ? { name: context.Name, dir: labDir(context) as string } : [],
    );
}

async function nodesOf(name: string, dir: string): Promise<Row[]> {
  const gone = { lab: name, node: "-", address: "-", state: "gone", host: "-", dir };
  if (!existsSync(join(dir, "lab.json"))) return [gone];
  const output = await runLab("ls", "--dir", dir, { capture: true });
  return output
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => {
      const [node = "", address = "", state = ""] = line.split("\t");
      return { lab: name, node, address, state, host: `unix://${join(dir, node, "creel.sock")}`, dir };
    });
}

/** Runs the program `tools/lab`, which creates nodes in namespaces. */
async function runLab(...words: (string | { capture: true })[]): Promise<string> {
  // The relative path is the same from `cli/src/main.ts` and from `build/creel/main.cjs`.
  const program = join(dirname(process.argv[1]!), "../../tools/lab");
  const args = words.filter((word) => typeof word === "string");
  const capture = args.length < words.length;
  if (!existsSync(program))
    throw invalid(
      "a lab requires a checkout or the full Creel package on Linux, but only the client is installed",
    );
  return await new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ["inherit", capture ? "pipe" : "inherit", "inherit"] });
    let output = "";
    child.stdout?.on("data", (chunk: Buffer) => (output += chunk.toString()));
    child.on("error", reject);
    child.on("close", (code) => (code === 0 ? resolve(output) : reject(new Exit(code ?? 1))));
  });
}
