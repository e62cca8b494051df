import { existsSync, globSync } from "node:fs";
import { join } from "node:path";
import { CreelError, createLogger, elapsed, messageOf, sleep, systemClock } from "@creel/shared";
import { LiveIdentity, tlsNodeConnector } from "@creel/shared/tls";
import { connectEngine, isShimRunning, Shutdown } from "@creel/worker";
import { MembershipFiles } from "../cluster/membership-files.ts";
import type { DaemonConfig } from "../config/config.ts";
import { livePid, runningDaemon } from "../host/pidfile.ts";
import { killProxies } from "../proxy/supervisor.ts";
import { stopLeaseRenewer } from "./lease-renewer.ts";

/** A container may have a grace period of any length. The service manager limits the time of a shutdown. */
const TIMEOUT_MS = 24 * 3_600_000;
/** How long creel-engine may take to exit after its containers. */
const END_TIMEOUT_MS = 20_000;

function hasRunningContainers(execRoot: string): boolean {
  return globSync("containers/*/shim-*", { cwd: execRoot }).some((dir) => isShimRunning(join(execRoot, dir)));
}

/**
 * Prepares a machine shutdown: stops the proxy, all containers (with their stop signals and grace periods), and then
 * creel-engine. The next start of creeld restarts containers according to their restart policies.
 */
export async function stopContainers(config: DaemonConfig): Promise<void> {
  const pid = runningDaemon(config.pidfile);
  if (pid !== undefined)
    throw new CreelError("conflict", {
      message: `creeld is running (PID ${pid}) and would start containers again: stop it first`,
    });
  // creeld has not announced the shutdown if it was stopped earlier, or by another init system
  const shutdown = existsSync(config.engineSocket) ? shutdownOf(config) : undefined;
  await shutdown?.handOver();
  killProxies(config);
  await stopEngine(config);
  stopLeaseRenewer(config.execRoot);
  await shutdown?.stopped();
}

/** Undefined if there is no other manager to notify, the node's keys are locked, or this machine is a clone. */
function shutdownOf({ dataRoot, logLevel }: DaemonConfig): Shutdown | undefined {
  const logger = createLogger(logLevel, { program: "creeld" });
  try {
    const stored = new MembershipFiles(dataRoot).read();
    if (!stored || stored.sealed || stored.state.clone) return undefined;
    const managers = stored.state.managers.filter((addr) => addr !== stored.state.addresses.advertise);
    const peers = tlsNodeConnector(new LiveIdentity(stored.open("").identity));
    return managers.length > 0 ? new Shutdown({ peers, managers, clock: systemClock, logger }) : undefined;
  } catch (error) {
    logger.warn({ error: messageOf(error) }, "cannot announce this node's shutdown");
    return undefined;
  }
}

async function stopEngine({ engineSocket, execRoot }: DaemonConfig): Promise<void> {
  if (!existsSync(engineSocket)) {
    if (!hasRunningContainers(execRoot)) return;
    // No engine is started here: it would lack the flags of creeld's unit, and kill the containers of another data root.
    throw new CreelError("conflict", {
      message:
        "creel-engine is not running, and containers may still run: start creeld, stop it, and try again",
    });
  }
  const client = connectEngine(engineSocket);
  try {
    await client.engine.shutdown({ stopContainers: true }, { timeoutMs: TIMEOUT_MS });
    // Wait while the engine removes its networks from the machine.
    const end = elapsed(systemClock) + END_TIMEOUT_MS;
    while (livePid(join(execRoot, "engine.pid"), /creel-engine/) !== undefined) {
      if (elapsed(systemClock) > end)
        throw new CreelError("timeout", {
          what: "creel-engine, which was asked to exit,",
          ms: END_TIMEOUT_MS,
        });
      await sleep(systemClock, 50);
    }
  } finally {
    client.close();
  }
}
