// The same fast and slow clients visit Creel's proxy, nginx and Caddy, each with its defaults.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { docker, program } from "../../src/clients/cli.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { createSite, everywhere, prepareSites } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";
import { curl } from "./edge.ts";

/** The offset of each proxy's TLS port from its plain port. */
const TO_TLS_PORT = 443 - 80;

/** Text to send, or seconds to wait. */
type Step = string | number;

const head = (line: string, more = ""): string => `${line} HTTP/1.1\r\nHost: a.internal\r\n${more}\r\n`;
const last = (line: string, more = ""): string => head(line, `Connection: close\r\n${more}`);
const upload = (bytes: number): string => last("POST /", `Content-Length: ${bytes}\r\n`);
const slowly = (parts: string[], seconds: number): Step[] => parts.flatMap((part) => [seconds, part]);

/** Each client's expected status of Creel's last response, and its steps. */
const CLIENTS: Record<string, [number, Step[]]> = {
  "a cookie of 60 KB": [200, [last("GET /", `Cookie: ${"a".repeat(60_000)}\r\n`)]],
  "a cookie of 70 KB": [431, [last("GET /", `Cookie: ${"a".repeat(70_000)}\r\n`)]],
  "a URL of 60 KB": [200, [last(`GET /${"a".repeat(60_000)}`)]],
  "a URL of 70 KB": [414, [last(`GET /${"a".repeat(70_000)}`)]],
  "900 fields": [200, [last("GET /", "A: b\r\n".repeat(900))]],
  "1,100 fields": [431, [last("GET /", "A: b\r\n".repeat(1100))]],
  "an answer with 900 fields": [200, [last("GET /?fields=900")]],
  "an upload of 20 MB": [200, [upload(20e6), "a".repeat(20e6)]],
  "50 requests in a pipeline": [200, [head("GET /").repeat(49) + last("GET /")]],
  "a quote in a pipeline": [200, [head("GET /?status=201") + last('GET /?a="b"')]],
  "a URL of 70 KB in a pipeline": [414, [head("GET /") + last(`GET /${"a".repeat(70_000)}`)]],
  "a URL of 30,000 quotes": [414, [last(`GET /?${'"'.repeat(30_000)}`)]],
  "a first request after 40 s": [200, [40, last("GET /")]],
  "a header that takes 30 s": [200, slowly([...last("GET /")], 0.5)],
  "a header that stops for 80 s": [
    408,
    ["GET / HTTP/1.1\r\nHost: a.internal\r\n", 80, "Connection: close\r\n\r\n"],
  ],
  "a second request after 70 s": [200, [head("GET /?status=201"), 70, last("GET /")]],
  "an upload of a byte in 40 s": [200, [upload(2), ...slowly(["a", "a"], 40)]],
  "an upload that stops for 80 s": [408, [upload(2), "a", 80, "a"]],
  "an answer after 80 s": [200, [last("GET /?wait=80000")]],
};

/** curl's path and options. Each runs over TLS, with HTTP/1.1 and with HTTP/2. Creel must serve them all. */
const CURLS: Record<string, string[]> = {
  "a cookie of 60 KB": ["/", "-H", `Cookie: ${"a".repeat(60_000)}`],
  "a URL of 60 KB": [`/${"a".repeat(60_000)}`],
  "an upload of 20 MB": ["/", "-T", "{dir}/large"],
  // curl sends 64 KiB, and then pauses; after a minute of that, nginx and Creel give up
  "an upload that takes 90 s": ["/", "-T", "{dir}/small", "--limit-rate", "2000"],
  "a download of 20 MB that takes 90 s": ["/large?bytes=20000000", "--limit-rate", "220000"],
  "an answer after 80 s": ["/?wait=80000"],
  "300 requests at once": ["/?wait=5000&n=[1-300]", "--no-globoff", "--parallel", "--parallel-max", "300"],
};

/** The different statuses that curl gets, or why it fails. */
async function statuses(address: string, port: number, [path, ...options]: string[]): Promise<string> {
  const quiet = ["--max-time", "300", "-o", "/dev/null", "-w", "%{http_code} "];
  try {
    const output = await curl(address, ...quiet, ...options, `https://a.internal:${port}${path}`);
    return [...new Set(output.trim().split(" "))].join();
  } catch (error) {
    return `exit ${(error as { code: number }).code}`;
  }
}

/** Runs the steps, and returns the last response; empty if there is none. */
async function visit(address: string, port: number, steps: Step[]): Promise<string> {
  let got = "";
  const socket = connect(port, address).on("data", (chunk) => (got += chunk));
  // a refused client may be reset
  const closed = new Promise((resolve) => socket.on("error", () => {}).on("close", resolve));
  for (const step of steps) typeof step === "number" ? await delay(step * 1000) : socket.write(step);
  await closed;
  return got.slice(got.lastIndexOf("HTTP/1.1 "));
}

describe("the limits of routes", () => {
  const fixture = useLab({ nodes: 1 });

  let address = "";
  let dir = "";
  /** Of Creel, nginx and Caddy. */
  const ports = [80, 8081, 8082];

  before(async () => {
    const { lab } = fixture;
    address = lab.node("node1").address;
    dir = join(lab.dir, "node1");
    await prepareSites(lab);
    const entrypoint = ["--entrypoint", "/node /creel/e2e/src/sites/odd-app.ts"];
    await createSite(lab, "site", { hosts: "a.internal", https: "optional" }, ...entrypoint);
    await everywhere(lab, "http://a.internal/", 200);
    const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}:8000";
    const task = await docker(lab).ok("inspect", "-f", format, await docker(lab).ok("ps", "-q"));
    const pem = join(dir, "site.pem");
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"];
    writeFileSync(
      pem,
      program("openssl", [
        "req",
        "-x509",
        "-subj",
        "/CN=self",
        "-addext",
        "subjectAltName=DNS:a.internal",
        ...key,
      ]).stdout,
    );
    const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
      (it) => `${it}_temp_path ${dir}/${it};`,
    );
    writeFileSync(
      join(dir, "nginx.conf"),
      `daemon off; master_process off; user root; pid ${dir}/nginx.pid; events {}
        http { access_log off; ${folders.join(" ")} server { listen 8081; listen 8444 ssl http2;
        ssl_certificate ${pem}; ssl_certificate_key ${pem}; location / { proxy_pass http://${task}; } } }`,
    );
    writeFileSync(
      join(dir, "Caddyfile"),
      `{\nadmin off\nauto_https off\n}\n:8082 {\nreverse_proxy ${task}\n}\n:8445 {\ntls ${pem} ${pem}\nreverse_proxy ${task}\n}\n`,
    );
    const start = (...command: string[]): void => {
      const [runner = "", ...args] = lab.command("node1", ["env", `HOME=${dir}`, ...command]);
      // it is killed with the lab
      spawn(runner, args, { stdio: "ignore" });
    };
    start("nginx", "-c", join(dir, "nginx.conf"));
    start("caddy", "run", "--config", join(dir, "Caddyfile"));
    for (const port of ports)
      await until(`port ${port} answers`, async () =>
        (await visit(address, port, [last("GET /")])).includes("site"),
      );
  });

  it("serve curl by TLS, fast and slow", async () => {
    writeFileSync(join(dir, "small"), Buffer.alloc(180_000));
    writeFileSync(join(dir, "large"), Buffer.alloc(20e6));
    const row = async (client: string, protocol: string, given: string[]) => {
      const args = [...given.map((arg) => arg.replace("{dir}", dir)), protocol];
      const [creel, nginx, caddy] = await Promise.all(
        ports.map((port) => statuses(address, port + TO_TLS_PORT, args)),
      );
      return { client, protocol, creel, nginx, caddy };
    };
    const rows = await Promise.all(
      Object.entries(CURLS).flatMap(([client, args]) =>
        ["--http1.1", "--http2"].map((flag) => row(client, flag, args)),
      ),
    );
    console.table(rows);
    assert.deepEqual(
      rows.filter(({ creel }) => creel !== "200"),
      [],
    );
  });

  it("serve the clients that nginx serves, and tell the others why not", async () => {
    const rows = await Promise.all(
      Object.entries(CLIENTS).map(async ([client, [expected, steps]]) => {
        const answers = await Promise.all(ports.map((port) => visit(address, port, steps)));
        const [creel, nginx, caddy] = answers.map((answer) => Number(answer.slice(9, 12)));
        return {
          client,
          expected,
          creel,
          nginx,
          caddy,
          hasReason: /\r\n\r\n[A-Z].*\.\n$/.test(answers[0] ?? ""),
        };
      }),
    );
    console.table(rows, ["client", "creel", "nginx", "caddy"]);
    const wrong = rows.filter(
      ({ expected, creel, nginx, hasReason }) =>
        creel !== expected || (creel !== 200 && (nginx === 200 || !hasReason)),
    );
    assert.deepEqual(wrong, []);
  });
});
