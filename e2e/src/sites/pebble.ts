import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { program } from "../clients/cli.ts";
import { buildQuickly, compiled } from "../conformance/go.ts";
import { hostProcesses } from "../inspect/processes.ts";
import { requireStatus, until } from "../wait.ts";

/** Let's Encrypt's ACME test server. It is killed with its lab. */
export interface Pebble {
  /** The `creel swarm update` options that select this server. */
  options: string[];
  /** PEM: the root of the certificates that it issues. */
  root: string;
  /** How often its log has this text. */
  count(text: string): number;
  signal(signal: "SIGSTOP" | "SIGCONT"): void;
  /** Makes it suggest immediate renewal of this certificate (PEM). */
  askForRenewal(certificate: string): void;
  /** Whether the certificate with this serial number is valid or revoked. */
  statusOf(serial: string): string;
}

/**
 * Starts pebble on the lab's last node, using that node's DNS server. It rejects `blocked.example.org` and a fifth
 * of all nonces. `more`: additional settings.
 */
export async function startPebble(lab: Lab, more: object = {}): Promise<Pebble> {
  const folder = compiled("pebble", join(root, "e2e/pebble"), (go, to) =>
    buildQuickly(go, to, "github.com/letsencrypt/pebble/v2/cmd/pebble"),
  );
  const { name, address } = lab.nodes.at(-1)!;
  const [config, certificate, privateKey] = ["json", "pem", "key"].map((ending) =>
    join(lab.dir, name, `pebble.${ending}`),
  );
  const made = program("openssl", [
    ...[
      "req",
      "-x509",
      "-newkey",
      "ec",
      "-pkeyopt",
      "ec_paramgen_curve:P-256",
      "-nodes",
      "-subj",
      "/CN=pebble",
    ],
    ...["-addext", `subjectAltName=IP:${address}`, "-keyout", privateKey!, "-out", certificate!],
  ]);
  assert.equal(made.code, 0, made.stderr);
  const pebble = {
    ...{
      listenAddress: `${address}:14000`,
      managementListenAddress: `${address}:15000`,
      certificate,
      privateKey,
    },
    ...{
      httpPort: 80,
      tlsPort: 443,
      domainBlocklist: ["blocked.example.org"],
      retryAfter: { authz: 1, order: 1 },
    },
    profiles: { default: { description: "90 days", validityPeriod: 90 * 86_400 } },
    ...more,
  };
  writeFileSync(config!, JSON.stringify({ pebble }));
  const settings = ["PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=20", "PEBBLE_AUTHZREUSE=0"];
  const command = [join(folder, "pebble"), "-strict", "-config", config!, "-dnsserver", `${address}:53`];
  const [runner, ...args] = lab.commandBeside(name, ["env", ...settings, ...command]);
  let log = "";
  spawn(runner!, args, { stdio: ["ignore", "pipe", "ignore"] }).stdout.on("data", (chunk) => (log += chunk));
  const manage = (path: string, ...more: string[]) => {
    const { code, stdout, stderr } = program("curl", [
      "-sSf",
      "--noproxy",
      "*",
      "--cacert",
      certificate!,
      ...more,
      `https://${address}:15000${path}`,
    ]);
    requireStatus(code, 0, stderr + log);
    return stdout;
  };
  const issuer = await until("pebble answers", async () => manage("/roots/0"));
  const { pid } = hostProcesses(lab, name).find((each) => each.command.startsWith(command[0]!))!;
  return {
    options: ["--acme-directory", `https://${address}:14000/dir`, "--acme-ca", certificate!],
    root: issuer,
    count: (text) => log.split(text).length - 1,
    signal: (signal) => void process.kill(pid, signal),
    statusOf: (serial) => JSON.parse(manage(`/cert-status-by-serial/${serial}`)).Status,
    askForRenewal(Certificate) {
      const [start, end] = [2, 1].map((hours) => new Date(Date.now() - hours * 3_600_000).toISOString());
      const ARIResponse = JSON.stringify({ suggestedWindow: { start, end } });
      manage("/set-renewal-info/", "-d", JSON.stringify({ Certificate, ARIResponse }));
    },
  };
}
