// Orders a certificate by DNS-01 through the program lego, which knows the DNS providers. lego acts for the cluster's account, and
// gets a certificate request: it never sees the certificate's key.
import { execFile } from "node:child_process";
import { createPrivateKey } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, readdir, readFile, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { DnsDomain } from "@creel/shared/gen/cluster/v1/routes.ts";
import { removeTree } from "@creel/shared/remove-tree";
import { type Proxies, proxyEnvironment, withoutCredentials } from "../../../../cluster/outbound.ts";
import { AcmeError } from "./client.ts";

/** Some providers take a quarter of an hour to publish a record, and a wildcard with its apex needs two. */
const TIMEOUT_MS = 45 * 60_000;
const MAX_MESSAGE = 600;
/** A tmpfs, so that the account key is not written to disk. */
const TMPFS_DIR = "/dev/shm";

export interface DnsOrder {
  domain: DnsDomain;
  directory: string;
  /** PEM: the root certificates to trust for the directory; empty for the defaults. */
  ca: string;
  email: string;
  /** PEM: the key of an account that is already registered with the CA. */
  accountKey: string;
  /** PEM: the certificate signing request. */
  request: string;
  signal: AbortSignal;
}

/** Returns the certificate with its chain, as PEM. */
export type OrderByDns = (order: DnsOrder) => Promise<string>;

export const legoOrders =
  (proxies: () => Proxies): OrderByDns =>
  async (order) => {
    const { domain, directory, ca, email, signal } = order;
    const dir = await mkdtemp(join(existsSync(TMPFS_DIR) ? TMPFS_DIR : tmpdir(), "creel-lego-"));
    const env = {
      ...proxyEnvironment(proxies()),
      HOME: dir,
      LEGO_LOG_FORMAT: "text",
      ...domain.environment,
      ...(ca && { LEGO_CA_CERTIFICATES: join(dir, "ca.pem") }),
    };
    const lego = (...args: string[]) =>
      promisify(execFile)("lego", args, { cwd: dir, env, signal, timeout: TIMEOUT_MS, maxBuffer: 16 << 20 });
    try {
      await writeAccount(dir, order);
      await writeFile(join(dir, "ca.pem"), ca);
      await writeFile(join(dir, "request.pem"), order.request);
      const options = [
        ...[`--server=${directory}`, `--email=${email}`, `--path=${dir}`, "--csr=request.pem"],
        // the account already exists, but lego refuses to start without --eab if the CA requires account binding
        ...["--accept-tos", "--eab", `--dns=${domain.provider}`],
        ...domain.resolvers.map((resolver) => `--dns.resolvers=${resolver}`),
      ];
      // lego 5, recognized by its `migrate` command, expects options after the command
      const isVersion5 = /^[ \t]+migrate\s/m.test((await lego("--help")).stdout);
      await lego(...(isVersion5 ? ["run", ...options] : [...options, "run"]));
      const names = await readdir(join(dir, "certificates"));
      const chain = names.find((name) => name.endsWith(".crt") && !names.includes(issuedBy(name)));
      if (chain === undefined) throw new Error("lego did not produce a certificate");
      return await readFile(join(dir, "certificates", chain), "utf8");
    } catch (error) {
      throw legoError(error, domain);
    } finally {
      await removeTree(dir);
    }
  };

/** Maps `X.issuer.crt` to `X.crt`, and any other file name to "". */
const issuedBy = (name: string): string =>
  name.endsWith(".issuer.crt") ? name.replace(/issuer\.crt$/, "crt") : "";

/** lego finds an account by its key. Versions 4 and 5 look for the key in different places. */
async function writeAccount(dir: string, { directory, email, accountKey }: DnsOrder): Promise<void> {
  const host = (/^https:\/\/([^/?#]*)/i.exec(directory)?.[1] ?? "").replaceAll(":", "_");
  const account = join(dir, "accounts", host, email);
  await mkdir(join(account, "keys"), { recursive: true });
  await writeFile(join(account, "account.json"), JSON.stringify({ email }));
  const key = createPrivateKey(accountKey).export({ type: "sec1", format: "pem" });
  for (const folder of [account, join(account, "keys")]) await writeFile(join(folder, `${email}.key`), key);
}

/** Builds an error from lego's last log entry, with credentials redacted. CA errors become {@link AcmeError}s. */
export function legoError(error: unknown, { provider, environment }: DnsDomain): unknown {
  const { code, syscall, killed, stdout, stderr } = Object(error);
  if (code === "ENOENT" && syscall === "spawn lego")
    return new Error("the DNS-01 challenge needs the program lego on every manager: apt install lego");
  if (typeof stderr !== "string") return error;
  if (killed) return new Error(`lego timed out after ${TIMEOUT_MS / 60_000} minutes`);
  const output = withoutCredentials(`${stdout}${stderr}`, environment);
  // a log entry starts with a timestamp and may span several lines
  const last =
    output
      .trim()
      .split(/^(?:time=)?\d{4}[/-]\d\d[/-]\d\d[ T]\S+ /m)
      .at(-1) ?? "";
  const text = last.replace(/[\s\p{C}]+/gu, " ").slice(0, MAX_MESSAGE);
  const [, status, type, detail] =
    /acme: error: (\d+) ::.*?(urn:ietf:params:acme:error:\w+) :: (.*)/.exec(text) ?? [];
  // an error without an HTTP method belongs to a challenge, so its status is 0
  if (type) return new AcmeError({ type, detail }, / :: POST :: /.test(text) ? Number(status) : 0);
  return new Error(`lego failed with the provider ${provider}: ${text}`);
}
