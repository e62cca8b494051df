import { spawn, spawnSync } from "node:child_process";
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
import { LAB_DIR_KEY } from "../../rest/lab-context.ts";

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
        const existing = stores().flatMap((store) => store.find(name) ?? []);
        if (!existing.every(isStaleLabContext))
          throw invalid(
            `context "${name}" already exists: choose another name, or remove that lab with creel lab down ${name}`,
          );
        checkName(name);
        const dir = resolve(o.dir ?? `/tmp/creel-${name}`);
        const managers = o.managers === undefined ? [] : ["--managers", String(o.managers)];
        if (hasLab(dir))
          throw invalid(
            `there is already a lab in ${dir}: remove it with creel lab down ${name} --dir ${dir}`,
          );
        const context: StoredContext = {
          Name: name,
          Metadata: { Description: `a lab of ${o.nodes} nodes in ${dir}`, [LAB_DIR_KEY]: dir },
          Endpoints: { docker: { Host: `unix://${join(dir, "node1/creel.sock")}`, SkipTLSVerify: false } },
        };
        // First, so that `lab ls` and `lab down` find a lab whose creation was interrupted.
        for (const store of stores()) store.save(context, {});
        await runLab("up", "--dir", dir, "--nodes", String(o.nodes), ...managers).finally(() =>
          cleanUpRemovedLab(name, dir),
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
  const known = labs().find((each) => each.name === name);
  const dir = o.dir ?? known?.dir ?? `/tmp/creel-${name}`;
  if (!hasLab(dir) && known === undefined) throw invalid(`lab "${name}" does not exist: see creel lab ls`);
  if (hasLab(dir)) await runLab("down", "--dir", dir);
  cleanUpRemovedLab(name, dir);
  return name;
}

/** After a lab is removed or fails to start, deletes its context, and its directory if empty. */
function cleanUpRemovedLab(name: string, dir: string): void {
  if (existsSync(dir) && readdirSync(dir).length === 0) rmdirSync(dir);
  for (const store of stores()) {
    const context = store.find(name);
    if (!context || !isStaleLabContext(context)) continue;
    if (store.current() === name) store.use("default");
    store.remove(name);
  }
}

const hasLab = (dir: string): boolean => existsSync(join(dir, "lab.json"));

function dirOf({ Metadata }: StoredContext): string | undefined {
  const dir = Metadata?.[LAB_DIR_KEY];
  return typeof dir === "string" ? dir : undefined;
}

function isStaleLabContext(context: StoredContext): boolean {
  const dir = dirOf(context);
  return dir !== undefined && !hasLab(dir);
}

/** Under sudo, both root and the caller have a lab's context, so that later commands work with and without sudo. */
function stores(): ContextStore[] {
  const { SUDO_UID, DOCKER_CONFIG } = process.env;
  const own = new ContextStore();
  if (process.getuid?.() !== 0 || !SUDO_UID || DOCKER_CONFIG) return [own];
  const home = spawnSync("getent", ["passwd", SUDO_UID], { encoding: "utf8" }).stdout?.split(":")[5];
  return home && existsSync(home) ? [own, new ContextStore(join(home, ".docker"))] : [own];
}

function labs(): { name: string; dir: string }[] {
  const found = new Map<string, string>();
  for (const context of stores().flatMap((store) => store.list())) {
    const dir = dirOf(context);
    if (dir !== undefined && !found.has(context.Name)) found.set(context.Name, dir);
  }
  return [...found].map(([name, dir]) => ({ name, dir }));
}

async function nodesOf(name: string, dir: string): Promise<Row[]> {
  const gone = { lab: name, node: "-", address: "-", state: "gone", host: "-", dir };
  if (!hasLab(dir)) return [gone];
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
