import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay, setImmediate } from "node:timers/promises";
import type { Message } from "@creel/bus";
import { createLogger, systemClock } from "@creel/shared";
import { type LogDependencies, Logs } from "../../src/bus/logs.ts";
import { Positions } from "../../src/bus/positions.ts";
import type { Publisher } from "../../src/bus/publisher.ts";

const START = BigInt(Date.UTC(2030, 0, 1)) * 1_000_000n;
const timeOf = (n: number) => `2030-01-01T00:00:00.${String(n).padStart(9, "0")}Z`;

/** A log driver whose log loses its first lines when it is rotated. Line `n` has the time START + n. */
class RotatedLog {
  first = 1;
  last = 0;
  readonly #servers: Server[] = [];
  readonly #readers = new Map<Socket, number>();
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
  }

  write(count: number): void {
    this.last += count;
    for (const socket of this.#readers.keys()) this.#send(socket);
  }

  /** As creel-engine's `Logs`. */
  async open(since: bigint): Promise<string> {
    const path = join(this.#dir, `${this.#servers.length}.sock`);
    const server = createServer((socket) => {
      socket.on("error", () => {}).on("close", () => this.#readers.delete(socket));
      this.#readers.set(socket, Number(since - START));
      this.#send(socket);
    });
    this.#servers.push(server);
    await new Promise<void>((resolve) => server.listen(path, resolve));
    return path;
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#readers.keys()) socket.destroy();
  }

  #send(socket: Socket): void {
    for (let n = Math.max(this.#readers.get(socket)!, this.first); n <= this.last; n++) {
      const text = Buffer.from(`${timeOf(n)} line ${n}\n`);
      const header = Buffer.from([1, 0, 0, 0, 0, 0, 0, text.length]);
      socket.write(Buffer.concat([header, text]));
    }
    this.#readers.set(socket, this.last + 1);
  }
}

describe("logs for the bus", () => {
  let dir: string;
  let log: RotatedLog;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-logs-"));
    log = new RotatedLog(dir);
  });
  afterEach(() => {
    log.close();
    rmSync(dir, { recursive: true, force: true });
  });

  it("continue after a crash from where publishing began, if no position was saved yet", async () => {
    const path = join(dir, "bus.json");
    const at = (time: number) =>
      new Positions(path, { ...systemClock, now: () => time }, createLogger("fatal"));
    assert.equal(at(1_000).log("c1"), "1000000000");
    while (!existsSync(path)) await delay(5);
    assert.equal(at(5_000).log("c1"), "1000000000");
  });

  it("stay on disk while NATS is unavailable, and report how many lines were lost to rotation", async () => {
    const sent: Message[] = [];
    let open = () => {};
    let capacity = Promise.resolve();
    const publisher = {
      hasCapacity: true,
      waitForCapacity: () => capacity,
      add: (message: Message) => sent.push(message),
    };
    const containers = {
      list: async () => ({ containers: [{ id: "c1", name: "web", state: { pid: 1 } }] }),
      inspect: async () => ({ state: { pid: 1 } }),
      logs: async ({ sinceNanos }: { sinceNanos: string }) => ({
        socket: await log.open(BigInt(sinceNanos)),
        raw: false,
      }),
    };
    const logger = createLogger("fatal");
    const logs = new Logs({
      containers: containers as unknown as LogDependencies["containers"],
      publisher: publisher as unknown as Publisher,
      positions: new Positions(join(dir, "bus.json"), systemClock, logger),
      names: () => ({ cluster: "c", node: "n" }),
      clock: systemClock,
      logger,
    });
    const lines = () =>
      sent.flatMap(({ body }) =>
        body
          .trimEnd()
          .split("\n")
          .map((line) => JSON.parse(line) as { log: string; dropped?: number }),
      );
    const until = async (check: () => boolean) => {
      for (const end = Date.now() + 60_000; !check(); await delay(10))
        assert.ok(Date.now() < end, "too late");
    };
    logs.start();
    log.write(100);
    await until(() => lines().length === 100);

    publisher.hasCapacity = false;
    capacity = new Promise((resolve) => {
      open = resolve;
    });
    // the lines are in the socket: some turns of the event loop read them, however busy the machine is
    const writeAndBeRead = async (count: number): Promise<void> => {
      log.write(count);
      for (let turn = 0; turn < 100; turn++) await setImmediate();
    };
    await writeAndBeRead(10);
    // longer than a log waits before it starts skipping lines
    await delay(2_200);
    await writeAndBeRead(500);
    log.first = 411;
    publisher.hasCapacity = true;
    open();
    await until(() => lines().length === 100 + 200 + 1);
    log.write(5);
    await until(() => lines().length === 100 + 200 + 1 + 5);
    await logs.stop();
    const dropped = lines().filter((line) => line.dropped !== undefined);
    assert.deepEqual(
      dropped.map((line) => line.dropped),
      [310],
    );
    assert.match(dropped[0]!.log, /^\[310 lines dropped/);
    const numbers = lines().flatMap(({ log }) => /^line (\d+)/.exec(log)?.[1] ?? []);
    const range = (from: number, to: number) =>
      Array.from({ length: to - from + 1 }, (_, n) => `${from + n}`);
    assert.deepEqual(numbers, [...range(1, 100), ...range(411, 615)]);
  });
});
