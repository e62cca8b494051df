import { execFileSync, spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { poll } from "../cluster.ts";
import { find } from "../peers.ts";
import { processesOf } from "../processes.ts";

/** A proxy on the lab's first node. */
export interface Side {
  name: string;
  pid: number;
  port: number;
}

/** Starts a program on the first node. It ends with the lab. */
async function start(
  lab: Lab,
  name: string,
  port: number,
  command: string[],
  env: string[] = [],
): Promise<Side> {
  const [runner, ...args] = lab.command("node1", ["env", ...env, ...command]);
  spawn(runner!, args, { stdio: "ignore" });
  const pid = await poll(`${name} listens`, async () => {
    const own = processesOf(lab.node("node1").pid).find((each) => each.command === command.join(" "));
    const isOpen = lab.exec("node1", ["bash", "-c", `< /dev/tcp/127.0.0.1/${port}`]).code === 0;
    return isOpen ? own?.pid : undefined;
  });
  return { name, pid, port };
}

/** A file with a P-256 key, as Creel has, and a certificate for all hosts. */
export function makeCertificate(dir: string): string {
  const [key, certificate, both] = ["key", "certificate", "both"].map((name) => join(dir, `${name}.pem`));
  const kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];
  const names = ["-subj", "/CN=bench", "-addext", "subjectAltName=DNS:*.bench.internal"];
  execFileSync("openssl", ["req", "-x509", ...kind, ...names, "-keyout", key!, "-out", certificate!], {
    stdio: "ignore",
  });
  writeFileSync(both!, readFileSync(certificate!, "utf8") + readFileSync(key!, "utf8"));
  return both!;
}

export function startHaproxy(lab: Lab, dir: string, certificate: string, task: string): Promise<Side> {
  const file = join(dir, "haproxy.cfg");
  writeFileSync(
    file,
    `global
  maxconn 1000
listen site
  mode http
  option forwardfor
  http-request set-header X-Forwarded-Proto https
  http-request set-header X-Forwarded-Host %[req.hdr(host)]
  http-reuse always
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  bind :8443 ssl crt ${certificate} alpn h2,http/1.1
  server task ${task}
`,
  );
  return start(lab, "HAProxy", 8443, [find("haproxy")!, "-f", file]);
}

/** With a site for each host. They share one certificate, which saves it memory. */
export function startCaddy(
  lab: Lab,
  dir: string,
  certificate: string,
  task: string,
  hosts: string[],
  port: number,
): Promise<Side> {
  const file = join(dir, `caddy-${port}.json`);
  const handle = [{ handler: "reverse_proxy", upstreams: [{ dial: task }] }];
  const site = {
    listen: [`:${port}`],
    automatic_https: { disable: true },
    tls_connection_policies: [{}],
    routes: hosts.map((host) => ({ match: [{ host: [host] }], handle, terminal: true })),
  };
  const tls = { certificates: { load_files: [{ certificate, key: certificate }] } };
  writeFileSync(
    file,
    JSON.stringify({ admin: { disabled: true }, apps: { http: { servers: { site } }, tls } }),
  );
  const env = [`XDG_DATA_HOME=${dir}`, `XDG_CONFIG_HOME=${dir}`];
  return start(lab, "Caddy", port, [find("caddy")!, "run", "--config", file], env);
}
