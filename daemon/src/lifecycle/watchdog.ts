// A hung creeld cannot notice that itself. A small process kills it, and the service manager starts it again.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { type Clock, elapsed, type Logger, messageOf, sleep } from "@creel/shared";

/** How long creeld or the engine may be unresponsive. With a failover lease, the restart fits into its term even without the lease renewer. */
export function hangLimitMs(holdsLease: boolean): number {
  return holdsLease ? 12_000 : 120_000;
}

/** The limit is counted in several waits, so that a pause of the whole machine uses up only one. */
const WAITS = 6;
const CHECK_MS = 1_000;
/** Node.js can deadlock in `process.exit`, when a compiler thread waits for a garbage collection: nodejs/node#54918. */
const EXIT_LIMIT_MS = 6_000;

/** Each input line is a heartbeat that contains the length of one wait in seconds. EOF means that creeld has exited. */
const SCRIPT = `
read -r seconds || exit
missed=0
while [ $missed -lt ${WAITS} ]; do
  line=$(timeout "$seconds" head -n 1)
  case $?,$line in
    0,) exit ;;
    0,*) seconds=$line missed=0 ;;
    124,*) missed=$((missed + 1)) ;;
    *) exit 1 ;;
  esac
done
kill -KILL $PPID
echo "creeld did not respond, and was killed by its watchdog" >&2
`;

export interface WatchdogOptions {
  pidfile: string;
  env: NodeJS.ProcessEnv;
  limitMs(): number;
  clock: Clock;
  logger: Logger;
}

/**
 * Kills this process if its event loop is blocked for longer than the limit, or if its exit hangs. A hung creeld may still recover,
 * whereas a killed one needs a service manager, so that has to enable the watchdog with CREEL_WATCHDOG=1.
 */
export async function runWatchdog(options: WatchdogOptions): Promise<void> {
  const { env, clock, logger } = options;
  if (env.CREEL_WATCHDOG !== "1") return;
  for (;;) {
    await feedWatchdog(options).catch((error: unknown) =>
      logger.warn({ error: messageOf(error) }, "cannot start the watchdog; retrying"),
    );
    await sleep(clock, hangLimitMs(true));
  }
}

async function feedWatchdog({ pidfile, limitMs, clock }: WatchdogOptions): Promise<void> {
  const child = spawn("sh", ["-c", SCRIPT, "creel-watchdog"], {
    stdio: ["pipe", "ignore", "inherit"],
    cwd: "/",
  });
  await once(child, "spawn");
  // the loop notices its exit
  child.stdin.on("error", () => {});
  const onExit = (): void => void child.stdin.write(`${EXIT_LIMIT_MS / WAITS / 1000}\n`);
  process.once("exit", onExit);
  try {
    mkdirSync(dirname(pidfile), { recursive: true });
    writeFileSync(pidfile, `${child.pid}\n`);
    let last = { at: -Infinity, waitMs: 0 };
    while (child.stdin.writable) {
      const waitMs = limitMs() / WAITS;
      if (waitMs !== last.waitMs || elapsed(clock) >= last.at + waitMs / 2) {
        child.stdin.write(`${waitMs / 1000}\n`);
        last = { at: elapsed(clock), waitMs };
      }
      await sleep(clock, CHECK_MS);
    }
  } finally {
    process.off("exit", onExit);
    child.stdin.end();
  }
}
