import { execFile } from "node:child_process";
import { isAbsolute } from "node:path";
import { promisify } from "node:util";
import { proxyEnvironment } from "../../../../cluster/outbound.ts";
import { ofType } from "../addresses.ts";
import { type DnsProvider, missing, type ProviderContext, type RecordChange } from "./provider.ts";

const TIMEOUT_MS = 30_000;

/** Runs an admin's program as `PROGRAM HOST TTL ADDRESS...`. */
export function program({ environment, proxies, signal }: ProviderContext): DnsProvider {
  const path = environment.DNS_PROGRAM || missing("DNS_PROGRAM");
  if (!isAbsolute(path)) throw new Error("DNS_PROGRAM must be an absolute path");

  async function run(host: string, { addresses, ttl }: RecordChange): Promise<void> {
    const env = { ...proxyEnvironment(proxies()), ...environment };
    const args = [host, String(ttl), ...ofType(addresses, "A"), ...ofType(addresses, "AAAA")];
    const running = promisify(execFile)(path, args, {
      cwd: "/",
      env,
      signal,
      timeout: TIMEOUT_MS,
      killSignal: "SIGKILL",
    });
    running.child.stdin?.destroy();
    await running.catch((error: unknown) => {
      const { code, killed, signal: fatal, stderr } = Object(error);
      if (typeof code === "string")
        throw new Error(`the leader cannot run ${path} (${code}): every manager needs it`);
      if (killed) throw new Error(`${path} has not exited within ${TIMEOUT_MS / 1000} s`);
      throw new Error(`${path} exited with ${fatal ?? `code ${code}`}: ${stderr}`);
    });
  }

  return { read: async (host) => ({ records: undefined, write: (change) => run(host, change) }) };
}
