import { closeSync, fsyncSync, openSync, renameSync, rmSync, writeSync } from "node:fs";
import { Readable } from "node:stream";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { readInput, readTextFile, writeArchive } from "../../options/files.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import { readKey } from "../swarm/lock.ts";
import {
  checkRestoringOptions,
  printAccess,
  type RestoringOptions,
  rehearsalText,
  restoringOptions,
} from "./restoring.ts";

interface RestoreOptions extends RestoringOptions {
  passwordFile?: string;
  advertiseAddr?: string;
  listenAddr?: string;
  dataPathAddr?: string;
}

/** `creel cluster backup` */
export function backup(command: Command, bind: Bind): void {
  command.argument("<file>", "file to create or overwrite, with mode 0600; - for stdout").action(
    bind(async ({ client, print }: Context, path: string) => {
      if (path === "-") return await writeArchive(path, () => client.open("GET /creel/backup"));
      const temporaryPath = `${path}.${process.pid}`;
      const file = openSync(temporaryPath, "wx", 0o600);
      try {
        for await (const chunk of await client.open("GET /creel/backup")) writeAll(file, chunk as Buffer);
        fsyncSync(file);
        renameSync(temporaryPath, path);
      } catch (error) {
        rmSync(temporaryPath, { force: true });
        throw error;
      } finally {
        closeSync(file);
      }
      print(path);
      if (isLocked(readInput(path)))
        print("It is encrypted with the cluster's unlock key, which you need to restore it.");
    }),
  );
  examples(command, "creel cluster backup /backup/creel-$(date +%F)");
}

/** `creel cluster restore` */
export function restore(command: Command, bind: Bind): void {
  restoringOptions(command)
    .argument("<file>", "file written by creel cluster backup; - for stdin")
    .option("--password-file <file>", "repository password, if the file comes from a backup repository")
    .option("--advertise-addr <address>", "address advertised to other nodes")
    .option("--listen-addr <address>", "listen address (default: 0.0.0.0:2377)")
    .option("--data-path-addr <address>", "address for overlay network traffic")
    .action(bind(restoreCluster));
  examples(
    command,
    "creel cluster restore /backup/creel-2026-01-31 --advertise-addr 10.0.0.1",
    "creel cluster restore /backup/creel-2026-01-31 < unlock-key",
  );
}

async function restoreCluster(context: Context, path: string, o: RestoreOptions): Promise<void> {
  const { client, print } = context;
  const { passwordFile, rehearse, ...query } = o;
  checkRestoringOptions(o);
  const data = readInput(path);
  if ([path, passwordFile].includes("-") && isLocked(data))
    throw invalid("this backup needs the unlock key on stdin: use a file instead of -");
  const headers: Record<string, string> = isLocked(data) ? { "x-unlock-key": await readKey() } : {};
  if (passwordFile !== undefined)
    headers["x-backup-password"] = Buffer.from(readTextFile(passwordFile).trim()).toString("base64");
  if (rehearse) await requireSupportedRelease(client);
  const { NodeID } = await client
    .with(headers)
    .call(rehearse ? "POST /creel/rehearse" : "POST /creel/restore", { query, body: Readable.from(data) });
  print(`Cluster restored: this node (${NodeID}) is its only manager.`);
  print(
    rehearse
      ? rehearsalText(!o.allowOutgoing)
      : "Nodes that cannot reach it at a previous manager address must leave and rejoin.",
  );
  await printAccess(context);
}

function writeAll(file: number, chunk: Buffer): void {
  for (let written = 0; written < chunk.length; ) written += writeSync(file, chunk, written);
}

/** Whether the backup's first line marks it as encrypted with the unlock key. */
function isLocked(data: Buffer): boolean {
  try {
    const [line = ""] = data.toString("utf8", 0, 4096).split("\n");
    return (JSON.parse(line) as { locked?: boolean }).locked === true;
  } catch {
    // Not a valid backup; the restore request reports why.
    return false;
  }
}
