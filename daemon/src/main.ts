import { writeSync } from "node:fs";
import { flushCompileCache } from "node:module";
import { createLogger, isCreelError, messageOf, messageWithHint, setLogLevel } from "@creel/shared";
import { type DaemonConfig, Exit, readConfig } from "./config/config.ts";
import type { Daemon } from "./daemon.ts";
import { isMachineShuttingDown } from "./host/machine-shutdown.ts";
import { creelVersion } from "./installation.ts";

/** After this time the process exits even if it has not stopped cleanly. */
const STOP_TIMEOUT_MS = 20_000;
/** The exit code for a data root whose disk has appeared or is still missing. The systemd unit does not count it as a failure. */
const EX_TEMPFAIL = 75;

function parse(): DaemonConfig {
  try {
    return readConfig(process.argv.slice(2), creelVersion());
  } catch (error) {
    if (error instanceof Exit) {
      if (error.message !== "") writeSync(error.code === 0 ? 1 : 2, `${error.message}\n`);
      process.exit(error.code);
    }
    return fail(error);
  }
}

function fail(error: unknown): never {
  writeSync(2, `creeld: ${messageWithHint(error)}\n`);
  process.exit(isCreelError(error, "place_unavailable") ? EX_TEMPFAIL : 1);
}

// set by the launcher for this process alone
delete process.env.MALLOC_ARENA_MAX;
const config = parse();
// keeps the process alive while it waits
setInterval(() => {}, 2 ** 30);
if (config.stopContainers) {
  const { stopContainers } = await import("./lifecycle/stop-containers.ts");
  await stopContainers(config).catch(fail);
  process.exit(0);
}
if (config.acceptDataRoot) {
  const { forgetDataRoot } = await import("./data-root/data-root-disk.ts");
  await forgetDataRoot(config.dataRoot).catch(fail);
  writeSync(1, `creeld now uses ${config.dataRoot} as it is\n`);
  process.exit(0);
}
const logger = createLogger(config.logLevel, { program: "creeld" });
for (const notice of config.notices) logger.warn({ file: config.configFile }, notice);
process.on("SIGHUP", async () => {
  try {
    const changed = readConfig(process.argv.slice(2), creelVersion());
    // a failed start is reported at the end of this file
    const daemon = await starting.catch(() => undefined);
    if (daemon === undefined) return;
    setLogLevel(logger, changed.logLevel);
    logger.info({ logLevel: changed.logLevel, file: config.configFile }, "configuration reloaded");
    const settings = daemon.needRestart(changed);
    if (settings.length > 0) logger.warn({ settings }, "restart creeld to apply changes of these settings");
    await daemon.reload(changed);
  } catch (error) {
    logger.error(
      { error: messageOf(error) },
      "could not reload the configuration; the previous one stays in effect",
    );
  }
});
process.on("unhandledRejection", (error) => {
  logger.error({ error: messageOf(error), stack: (error as Error).stack }, "unhandled error");
});

const stopping = new AbortController();
// loaded only now, so that errors in the arguments are reported quickly
const starting: Promise<Daemon> = import("./daemon.ts").then(({ startDaemon }) =>
  startDaemon(config, logger, stopping.signal),
);
// saved now, since the process may be killed
starting.then(
  () => flushCompileCache(),
  // a failed start is reported where it is awaited
  () => {},
);
for (const signal of ["SIGTERM", "SIGINT", "SIGPWR"] as const) {
  process.on(signal, async () => {
    if (stopping.signal.aborted) return;
    stopping.abort();
    if (signal === "SIGPWR" || (await isMachineShuttingDown())) {
      logger.info({ signal }, "the machine shuts down; handing over its tasks");
      await starting.then((daemon) => daemon.handOver(), fail);
    }
    logger.info({ signal }, "stopping; containers keep running");
    setTimeout(() => process.exit(1), STOP_TIMEOUT_MS).unref();
    starting
      .then((daemon) => daemon.stop())
      .then(
        () => process.exit(0),
        (error) => fail(error),
      );
  });
}
starting.then(
  async (daemon) => {
    const error = await daemon.fatal;
    // An orderly stop would write this process's state over that of the new disk.
    if (error.code !== "place_unavailable") await daemon.stop();
    fail(error);
  },
  (error) => {
    if (!stopping.signal.aborted) fail(error);
  },
);
