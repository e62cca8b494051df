// The interface that a database type implements for continuous backups. The generic code deals only with WAL positions,
// segments and times. A "chain" is one unbroken WAL history, together with its base backups.
import type {
  BaseBackup,
  DatabaseAccess,
  LogLayout,
  LogOffered,
  OfferLog,
} from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import type { StepContext } from "../environment.ts";
import type { Program } from "./programs.ts";

/** A database that runs on this node. */
export interface DatabaseServer {
  container: Container;
  /** The data directory, as a path in the container. */
  dataDir: string;
  port: number;
  user: string;
  password: string;
}

/** One sample of the WAL positions of a database and its receiver. */
export interface WalMark {
  /** By the database's clock. */
  time: number;
  /** Every transaction committed by `time` lies before this position. */
  committed: number;
  /** The end of the last record. */
  written: number;
  /** The position that the receiver has flushed to disk; undefined until it is connected. */
  received: number | undefined;
}

/** The mount points in the containers that run a {@link Database}'s programs. */
export const PATHS = { volume: "/creel/volume", log: "/creel/log", socket: "/creel/socket" } as const;

/** The programs of a kind of database, which run in its own image. */
export interface Database {
  /** Throws unless the container runs such a database. */
  find(context: StepContext, container: Container): Promise<DatabaseServer>;
  /** Makes the server retain WAL for the chain, with a limit that keeps it from using up the `free` bytes of its disk. */
  retainWal(
    context: StepContext,
    server: DatabaseServer,
    request: OfferLog,
    free: number,
  ): Promise<LogOffered>;
  /** The program that writes a base backup to `dataDir`. It runs in the server's network namespace. */
  backUp(server: DatabaseServer, dataDir: string, chainId: string): Program;
  /** Parses the output of `backUp`. */
  baseOf(output: string, chainId: string): BaseBackup;
  /** The name of the socket in `PATHS.socket` by which the receiver reaches the database. */
  socketName: string;
  /** The program that streams WAL to `PATHS.log`, resuming from the last segment there, and prints a mark each second. */
  receive(access: DatabaseAccess): Program;
  markOf(line: string): WalMark | undefined;
  /** The name of the WAL segment that contains a position. */
  fileAt(layout: LogLayout, position: number): string;
  /** The start position of a WAL segment; undefined for other files. */
  startOf(layout: LogLayout, name: string): number | undefined;
  /** The file name suffix of the segment that is being written. */
  partialSuffix: string;
  /** Prints the image's major version. WAL can be replayed only by the version that wrote it. */
  version: Program;
  /** The program that replays the WAL in `PATHS.log` up to `time` (0: to its end), and shuts the database down cleanly. */
  replay(dataDir: string, time: number): Program;
  /** Parses the output of `replay` for where it stopped. */
  replayed(output: string): { position: number; atTime: boolean };
}
