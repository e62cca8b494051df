// What continuous backups need of a kind of database. The rest of this folder knows only positions, files and times.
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
export interface Server {
  container: Container;
  /** The folder of its files in the container. */
  dataDir: string;
  port: number;
  user: string;
  password: string;
}

/** One look at a database and its receiver. */
export interface Mark {
  /** By the database's clock. */
  time: number;
  /** All that was committed until then is before this position. */
  committed: number;
  /** The end of the last record. */
  written: number;
  /** The receiver has the log up to here on its disk; undefined until it is connected. */
  received: number | undefined;
}

/** The folders that the programs of a {@link Database} find in their containers. */
export const PATHS = { volume: "/creel/volume", log: "/creel/log", socket: "/creel/socket" } as const;

/** The programs of a kind of database, which run in its own image. */
export interface Database {
  /** Throws unless the container runs such a database. */
  find(context: StepContext, container: Container): Promise<Server>;
  /** Has it keep its log for the chain, and never so much that it takes the `free` bytes of its disk. */
  keepLog(context: StepContext, server: Server, request: OfferLog, free: number): Promise<LogOffered>;
  /** Copies its files to `dataDir`, by the network of its container. */
  backUp(server: Server, dataDir: string, chainId: string): Program;
  /** Reads what that has printed. */
  baseOf(output: string, chainId: string): BaseBackup;
  /** The name of the socket in `PATHS.socket` by which the receiver reaches the database. */
  socketName: string;
  /** Writes the log to `PATHS.log`, going on from the last file there, and prints a mark each second. */
  receive(access: DatabaseAccess): Program;
  markOf(line: string): Mark | undefined;
  /** The name of the log's file that has a position. */
  fileAt(layout: LogLayout, position: number): string;
  /** Where a file of the log begins; undefined for other files. */
  startOf(layout: LogLayout, name: string): number | undefined;
  /** Ends the name of the file that is being written. */
  partialSuffix: string;
  /** Prints the release that the image's files are of: only the same one replays a log. */
  version: Program;
  /** Replays the log of `PATHS.log` up to a time (0: to its end), and leaves a database that was shut down. */
  replay(dataDir: string, time: number): Program;
  /** Reads from what that has printed where it has stopped. */
  replayed(output: string): { position: number; atTime: boolean };
}
