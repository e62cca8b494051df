import { once } from "node:events";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { Duplex } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";
import { invalid } from "@creel/shared/errors";
import { DaemonError } from "../error.ts";
import { Client } from "../rest/client.ts";
import { SshError, SshProcess } from "../ssh/process.ts";
import { NODE_SOCKET, quote, type SshTarget, targetName } from "../ssh/target.ts";

const GREETING = "creel shell 1";
/**
 * The remote shell loop. A request is a line with two lengths, followed by a script and its input. The response is one base64
 * line: the output, then the exit status in 3 characters.
 */
const LOOP = [
  "cd /; umask 022; export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH",
  // With sudo, $0 lists the login's groups, which may be outdated on a shared connection.
  'export LOGIN_GROUPS="$0"',
  `echo ${GREETING}`,
  'while read -r a b; do script=$(head -c "$a")',
  // The output is collected first, so that a script runs to its end if the connection is lost.
  'out=$(head -c "$b" | { sh -ec "$script" 2>&1; printf %3d $?; cat >/dev/null; } | base64 | tr -d "[:space:]")',
  'echo "$out"',
  "done",
].join("; ");
const AS_ROOT =
  'if [ "$(id -u)" = 0 ]; then exec sh -c "$0"; else LC_ALL=C exec sudo -n sh -c "$0" "$(id -G)"; fi';

/** Sets `root` to Creel's installation directory; empty if it is not installed. */
export const FIND_ROOT = String.raw`
  root=$(command -v creeld || sed -n 's/^ExecStart=\([^ ]*creeld\) .*/\1/p' /etc/systemd/system/creeld.service 2>/dev/null || true)
  if [ -e "$root" ]; then root=$(dirname "$(dirname "$(readlink -f "$root")")"); else root=; fi`;
/** Pipes stdin to creeld's socket. Uses the bundled Node.js, so that it also reaches a release without `system dial-stdio`, to upgrade it. */
const REQUEST = `${FIND_ROOT}
  node=$root/build/native/node; [ -x "$node" ] || node=$root/node_modules/.bin/node
  "$node" -e 'const socket = net.connect("${NODE_SOCKET}").setTimeout(120000, () => process.exit(1));
    process.stdin.pipe(socket, { end: false }); socket.on("error", () => process.exit(1)).pipe(process.stdout)'`;

const SCRIPT_MS = 180_000;
/** `ufw limit ssh` blocks an address after six attempts in 30 s. */
const RECONNECT_MS = 7_000;
const CHUNK = 1 << 20;

interface RunOptions {
  /** Standard input. Secrets go here, since other users of the machine can read command lines. */
  input?: Buffer;
  /** Reports upload progress, from 0 to 1. */
  onSent?(share: number): void;
  timeoutMs?: number;
}

/** A root shell on a machine, in one SSH connection. Errors name the machine. */
export class Machine {
  readonly target: SshTarget;
  readonly name: string;
  /** A client of the machine's creeld. It buffers requests and responses, so it cannot stream. */
  readonly client: Client;
  #ssh: SshProcess;
  #responses: AsyncIterator<string>;
  /** The tail of the queue that serializes scripts. */
  #queue: Promise<unknown> = Promise.resolve();

  private constructor(target: SshTarget, ssh: SshProcess) {
    this.target = target;
    this.name = targetName(target);
    this.#ssh = ssh;
    this.#responses = createInterface({ input: ssh.output })[Symbol.asyncIterator]();
    this.client = new Client({ ssh: target }, {}, async () => this.#connection());
  }

  static async connect(target: SshTarget): Promise<Machine> {
    const ssh = new SshProcess(target, `sh -c ${quote(AS_ROOT)} ${quote(LOOP)}`);
    await ssh.waitForGreeting(`${GREETING}\n`);
    return new Machine(target, ssh);
  }

  /** Replaces a connection that has ended. */
  async reconnect(): Promise<void> {
    this.close();
    await delay(RECONNECT_MS);
    const fresh = await Machine.connect(this.target);
    [this.#ssh, this.#responses] = [fresh.#ssh, fresh.#responses];
  }

  /** Runs a script with `sh -e`, and returns its exit status and output. */
  attempt(script: string, o: RunOptions = {}): Promise<{ status: number; output: Buffer }> {
    const result = this.#queue.then(() => this.#exchange(script, o));
    // the caller gets the error; the next script runs anyway
    this.#queue = result.catch(() => {});
    return result;
  }

  /** The output of a script that must succeed. `what` completes "cannot …". */
  async run(what: string, script: string, o: RunOptions = {}): Promise<string> {
    const { status, output } = await this.attempt(script, o);
    const text = output.toString().trim();
    if (status === 0) return text;
    const lastLines = text
      .split("\n")
      .slice(-8)
      .map((line) => `\n    ${line.trimEnd()}`);
    throw invalid(
      `cannot ${what} on ${this.name}: fix the error below, and run the command again:${lastLines.join("")}`,
    );
  }

  close(): void {
    this.#ssh.close();
  }

  async #exchange(script: string, o: RunOptions): Promise<{ status: number; output: Buffer }> {
    let timer: NodeJS.Timeout | undefined;
    const timedOut = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        this.close();
        reject(new SshError(`a step timed out on ${this.name}: check its load, and run the command again`));
      }, o.timeoutMs ?? SCRIPT_MS);
    });
    const lost = this.#ssh.ended.then((error) => Promise.reject(error));
    try {
      const line = await Promise.race([this.#send(script, o), timedOut, lost]);
      const response = Buffer.from(line ?? (await lost), "base64");
      return { status: Number(response.subarray(-3)), output: response.subarray(0, -3) };
    } finally {
      clearTimeout(timer);
    }
  }

  /** Returns the response line; undefined if the connection has closed. */
  async #send(script: string, { input = Buffer.alloc(0), onSent }: RunOptions): Promise<string | undefined> {
    const pipe = this.#ssh.input;
    // In braces, a script that arrives only in part does not run at all.
    const whole = `{\n${script}\n}`;
    try {
      pipe.write(`${Buffer.byteLength(whole)} ${input.length}\n${whole}`);
      for (let at = 0; at < input.length; at += CHUNK) {
        if (!pipe.write(input.subarray(at, at + CHUNK))) await once(pipe, "drain");
        onSent?.(Math.min(1, (at + CHUNK) / input.length));
      }
    } catch {
      // The pipe closes when ssh exits; the caller reports ssh's error.
      return undefined;
    }
    return (await this.#responses.next()).value;
  }

  /** A fake socket that buffers one HTTP request, and then sends it to creeld through the shell. */
  #connection(): Socket {
    let request = Buffer.alloc(0);
    const connection = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        request = Buffer.concat([request, chunk]);
        const head = request.indexOf("\r\n\r\n");
        const length = /^content-length: (\d+)/im.exec(request.toString("latin1", 0, head))?.[1] ?? 0;
        done();
        if (head < 0 || chunk.length === 0 || request.length < head + 4 + Number(length)) return;
        this.attempt(REQUEST, { input: request }).then(
          ({ status, output }) => {
            const message = `creeld is not responding on ${this.name}: see journalctl -u creeld there, and start it with systemctl start creeld`;
            if (status !== 0 || output.length === 0)
              return void connection.destroy(new DaemonError(0, message));
            connection.push(output);
            connection.push(null);
          },
          (error: Error) => connection.destroy(error),
        );
      },
    });
    return connection as Socket;
  }
}

/** Throws one error that lists all problems, if there are any. */
export function throwAll(problems: string[]): void {
  if (problems.length > 0) throw invalid(problems.join("\ncreel: "));
}

/** Runs `work` on all items in parallel, and waits for all to settle. Throws their errors together. */
export async function onAll<T, R>(items: T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results = await Promise.allSettled(items.map(work));
  throwAll(results.flatMap((each) => (each.status === "rejected" ? [(each.reason as Error).message] : [])));
  return results.map((each) => (each as PromiseFulfilledResult<R>).value);
}

/**
 * Keeps connections to the machines open during `work`. Connects sequentially, since ssh may prompt for each. A machine that does
 * not answer is an error, unless it `mayBeOff`.
 */
export async function withMachines<T>(
  targets: SshTarget[],
  work: (machines: Machine[]) => Promise<T>,
  mayBeOff: (target: SshTarget) => boolean = () => false,
): Promise<T> {
  const machines: Machine[] = [];
  const problems: string[] = [];
  try {
    for (const target of targets)
      await Machine.connect(target).then(
        (machine) => machines.push(machine),
        (error: Error) => mayBeOff(target) || problems.push(error.message),
      );
    throwAll(problems);
    return await work(machines);
  } finally {
    for (const machine of machines) machine.close();
  }
}
