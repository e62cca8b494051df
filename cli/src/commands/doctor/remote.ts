import { text } from "node:stream/consumers";
import { isRefusedOrUnsupported } from "../../error.ts";
import type { Client } from "../../rest/client.ts";
import { SshProcess } from "../../ssh/process.ts";
import { NODE_SOCKET, type SshTarget } from "../../ssh/target.ts";
import type { Finding } from "./check-result.ts";

const GREETING = "creel doctor 1";
const TIMEOUT_MS = 60_000;

/** A placeholder result for a machine that could not be checked. */
export function uncheckedMachineResult(status: Finding["status"], found: string, means: string): Finding {
  return { area: "nodes", name: "machine", status, found: `not checked: ${found}`, means };
}

/** Runs the checks through the API. A timeout or server error fails doctor; a denied or unsupported request does not. */
export function checkViaApi(client: Client): Promise<Finding[]> {
  return client.call("GET /creel/doctor").then(
    ({ Findings }) => Findings,
    (error: Error) => {
      const advice = "run creel doctor on the node itself";
      return [
        uncheckedMachineResult(isRefusedOrUnsupported(error) ? "unknown" : "missing", error.message, advice),
      ];
    },
  );
}

/** Runs the checks over SSH, for a machine whose creeld is not responding. Returns undefined if that fails too. */
export async function checkViaSsh(target: SshTarget): Promise<Finding[] | undefined> {
  const socket = `unix://${target.socketPath ?? NODE_SOCKET}`;
  const ssh = new SshProcess(target, `echo ${GREETING}; creel -H ${socket} doctor --json`);
  const timer = setTimeout(() => ssh.close(), TIMEOUT_MS);
  try {
    await ssh.waitForGreeting(`${GREETING}\n`);
    const { findings } = JSON.parse(await text(ssh.output)) as { findings: Finding[] };
    return findings.filter(({ area }) => area !== "versions" && area !== "daemon");
  } catch {
    // The SSH key may be restricted to one command, or creel may not be installed.
    return undefined;
  } finally {
    clearTimeout(timer);
    ssh.close();
  }
}
