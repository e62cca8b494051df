import assert from "node:assert/strict";
import type { Goal } from "../measure.ts";
import type { Client, Side } from "./side.ts";

/** What a row's time is spent on. It follows from the kind of operation, never from a result. */
export const GOALS = {
  /** A REST request, or a `docker` command that changes something or reads a large input. */
  daemon: { of: "ratio", atMost: 1 },
  /** Bulk bytes between a client and its node. */
  stream: { of: "ratio", atMost: 0.7 },
  /** The client's start: a `docker` command that reads a small input, and a `creel` command that is no stream. */
  client: undefined,
  /** Creel relays to another node. dockerd cannot, so its client uses that node's socket. */
  relay: undefined,
} satisfies Record<string, Goal | undefined>;

export type Work = keyof typeof GOALS;

/** An operation has one row for each of its clients. */
export interface Operation {
  /** Such as `logs.tail`. */
  part: string;
  name: string;
  work: Work;
  clients: Client[];
  /** Runs it once, checks the result, and removes what it has created. Returns milliseconds. */
  run(side: Side, client: Client): Promise<number>;
}

/** One line of the table. */
export interface Row {
  /** Such as `logs.tail.docker`. */
  id: string;
  name: string;
  client: Client;
  work: Work;
  run(side: Side): Promise<number>;
}

export const COMMANDS: Client[] = ["docker", "creel"];
export const ALL_CLIENTS: Client[] = ["docker", "creel", "REST"];

function workOf({ work }: Operation, client: Client): Work {
  if (client === "creel" && work === "daemon") return "client";
  return client === "REST" && work === "client" ? "daemon" : work;
}

/** The rows whose ids begin with one of the comma-separated `parts`; all without any. */
export function selectRows(operations: Operation[], parts = ""): Row[] {
  const rows = operations.flatMap((operation) =>
    operation.clients.map((client) => ({
      id: `${operation.part}.${client}`,
      name: operation.name,
      client,
      work: workOf(operation, client),
      run: (side: Side) => operation.run(side, client),
    })),
  );
  if (parts === "") return rows;
  const selects = (part: string, { id }: Row) => `${id}.`.startsWith(`${part}.`);
  const wanted = parts.split(",");
  const unknown = wanted.find((part) => !rows.some((row) => selects(part, row)));
  if (unknown !== undefined)
    throw new Error(
      `CREEL_BENCH_PART: ${unknown} is not one of ${operations.map(({ part }) => part).join(", ")}`,
    );
  return rows.filter((row) => wanted.some((part) => selects(part, row)));
}

/** What differs between operations that only read. */
export interface Query extends Omit<Operation, "run"> {
  prepare(side: Side): Promise<unknown>;
  /** The arguments of `docker` and `creel`. */
  command: string;
  /** The same request for the client `REST`. */
  path?: string;
  /** The answer has `count` matches of `pattern`. */
  expect: [pattern: RegExp, count: number];
}

/** An operation that only reads. */
export function query({ prepare, command, path, expect, ...rest }: Query): Operation {
  return {
    ...rest,
    async run(side, client) {
      await prepare(side);
      const { ms, output } = await (client === "REST" ? side.get(path!) : side.sh(`$cli ${command}`, client));
      const [pattern, count] = expect;
      assert.equal(output.match(pattern)?.length ?? 0, count, `${pattern} in ${output.slice(0, 500)}`);
      return ms;
    },
  };
}
