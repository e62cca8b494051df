import {
  closeSync,
  createReadStream,
  fsyncSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  writeSync,
} from "node:fs";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { readTextFile } from "../../options/text-files.ts";
import { readKey } from "../swarm/lock.ts";

/** The help of `--rehearse`. */
export const REHEARSE =
  "for practice: only read the repository, and run no schedule, alert or certificate order";

interface RestoreOptions {
  passwordFile?: string;
  rehearse?: boolean;
  advertiseAddr?: string;
  listenAddr?: string;
  dataPathAddr?: string;
}

/** `creel cluster backup` */
export function backup(command: Command, bind: Bind): void {
  command.argument("<file>", "is replaced if it exists; only its owner can read it").action(
    bind(async ({ client, print }: Context, path: string) => {
      const next = `${path}.${process.pid}`;
      const file = openSync(next, "wx", 0o600);
      try {
        for await (const chunk of await client.open("GET /creel/backup")) writeAll(file, chunk as Buffer);
        fsyncSync(file);
        renameSync(next, path);
      } catch (error) {
        rmSync(next, { force: true });
        throw error;
      } finally {
        closeSync(file);
      }
      print(path);
      if (isLocked(path))
        print("It is encrypted with the cluster's unlock key, which you need to restore it.");
    }),
  );
  examples(command, "creel cluster backup /backup/creel-$(date +%F)");
}

/** `creel cluster restore` */
export function restore(command: Command, bind: Bind): void {
  command
    .argument("<file>", "written by creel cluster backup")
    .option("--password-file <file>", "for a file from a repository of creel backup: its password")
    .option("--rehearse", REHEARSE)
    .option("--advertise-addr <address>", "address at which other nodes reach this node")
    .option("--listen-addr <address>", "address on which this node listens (default: 0.0.0.0:2377)")
    .option("--data-path-addr <address>", "address for the traffic between containers")
    .action(
      bind(
        async (
          { client, print }: Context,
          path: string,
          { passwordFile, rehearse, ...o }: RestoreOptions,
        ) => {
          const key: Record<string, string> = isLocked(path) ? { "x-unlock-key": await readKey() } : {};
          if (passwordFile !== undefined)
            key["x-backup-password"] = Buffer.from(readTextFile(passwordFile).trim()).toString("base64");
          const request = { query: o, body: createReadStream(path) };
          const { NodeID } = await client
            .with(key)
            .call(rehearse ? "POST /creel/rehearse" : "POST /creel/restore", request);
          print(`Cluster restored: this node (${NodeID}) is its only manager.`);
          print(
            rehearse
              ? "This is a rehearsal: it only reads the repository, and runs no schedule, alert or certificate order."
              : "Nodes that do not find it at a former manager's address have to leave and join again.",
          );
        },
      ),
    );
  examples(
    command,
    "creel cluster restore /backup/creel-2026-01-31 --advertise-addr 10.0.0.1",
    "creel cluster restore /backup/creel-2026-01-31 < unlock-key",
  );
}

function writeAll(file: number, chunk: Buffer): void {
  for (let written = 0; written < chunk.length; ) written += writeSync(file, chunk, written);
}

/** Whether the file is a backup that needs the unlock key: its first line says so. */
function isLocked(path: string): boolean {
  const start = Buffer.alloc(4096);
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    throw invalid(`cannot read ${path}: ${(error as Error).message}`);
  }
  try {
    const [line = ""] = start.toString("utf8", 0, readSync(file, start)).split("\n");
    return (JSON.parse(line) as { locked?: boolean }).locked === true;
  } catch {
    // the restore says what is wrong with a file that is no backup
    return false;
  } finally {
    closeSync(file);
  }
}
