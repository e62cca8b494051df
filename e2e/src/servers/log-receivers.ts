import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { until } from "../wait.ts";
import { TestAuthority } from "./certificates.ts";

/** A program on a lab's host that receives logs and writes them to a file. It is killed with the host. */
export class LogReceiver {
  readonly #lab: Lab;
  readonly #command: string;
  readonly #ready: string;
  readonly file: string;
  #pid = "";

  /** `ready` is a shell command that succeeds once the program accepts logs. */
  constructor(lab: Lab, command: string, ready: string, file: string) {
    this.#lab = lab;
    this.#command = command;
    this.#ready = ready;
    this.file = file;
  }

  async start(): Promise<this> {
    const { stdout } = this.#lab.exec("node1", [
      "sh",
      "-c",
      `${this.#command} >"${this.file}.log" 2>&1 & echo $!`,
    ]);
    this.#pid = stdout.trim();
    await until(`it receives: ${this.#command}`, async () => this.#succeeds(this.#ready));
    return this;
  }

  async kill(): Promise<void> {
    this.#lab.exec("node1", ["kill", "-9", this.#pid]);
    await until("it has ended", async () => !this.#succeeds(`kill -0 ${this.#pid}`));
  }

  lines(): string[] {
    return existsSync(this.file) ? readFileSync(this.file, "utf8").split("\n").slice(0, -1) : [];
  }

  /** Waits until `count` lines contain `text`, and returns them. */
  find(text: string, count = 1): Promise<string[]> {
    return until(`${count} × ${text} in ${this.file}`, async () => {
      const found = this.lines().filter((line) => line.includes(text));
      return found.length >= count && found;
    });
  }

  #succeeds(command: string): boolean {
    return this.#lab.exec("node1", ["sh", "-c", command]).code === 0;
  }
}

function folder(lab: Lab, name: string): string {
  const dir = join(lab.dir, "node1", name);
  mkdirSync(dir, { recursive: true });
  return dir;
}

const listens = (port: number) => `ss -Hltn "sport = :${port}" | grep -q .`;

/** A receiver for the log driver fluentd, or for gelf over UDP and TCP. Its lines are JSON. */
export function receiver(lab: Lab, kind: "fluentd" | "gelf", port: number): LogReceiver {
  const file = join(folder(lab, kind), "received");
  const program = join(root, "e2e/src/servers/log-receiver.ts");
  return new LogReceiver(lab, `${process.execPath} ${program} ${kind} ${port} ${file}`, listens(port), file);
}

/**
 * rsyslogd on port 514 (UDP, TCP), 6514 (TLS) and the socket `syslog/socket` in the node's folder. Its lines have the
 * facility, severity, time, host, tag, application and text.
 */
export async function rsyslog(lab: Lab): Promise<LogReceiver> {
  const dir = folder(lab, "syslog");
  await (await TestAuthority.create()).issue(dir, "syslog", { addresses: ["127.0.0.1"] });
  const fields =
    "%syslogfacility-text% %syslogseverity-text% %timereported:::date-rfc3339% %hostname% %syslogtag%";
  const config = `
global(workDirectory="${dir}" maxMessageSize="64k" defaultNetstreamDriverCAFile="${dir}/ca.pem"
  defaultNetstreamDriverCertFile="${dir}/cert.pem" defaultNetstreamDriverKeyFile="${dir}/key.pem")
module(load="imudp") module(load="imtcp") module(load="imuxsock" SysSock.Use="off")
template(name="line" type="string" string="${fields} %app-name%%msg%\\n")
input(type="imudp" port="514" address="127.0.0.1") input(type="imtcp" port="514" address="127.0.0.1")
input(type="imtcp" port="6514" address="127.0.0.1" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="anon")
input(type="imuxsock" Socket="${dir}/socket")
action(type="omfile" file="${dir}/received" template="line")
`;
  writeFileSync(join(dir, "conf"), config);
  const command = `rsyslogd -n -f ${dir}/conf -i ${dir}/pid`;
  return new LogReceiver(
    lab,
    command,
    `${listens(6514)} && ${listens(514)} && test -S ${dir}/socket`,
    join(dir, "received"),
  );
}

/** Starts systemd-journald with private sockets and files. Returns a function that finds the entries for a match. */
export async function journal(lab: Lab): Promise<(match: string) => Record<string, string>[]> {
  const settings = "[Journal]\nStorage=volatile\nAudit=no\nReadKMsg=no\nForwardToWall=no\nRateLimitBurst=0\n";
  const script = `mount -t tmpfs tmpfs /run/systemd && mkdir -p /run/systemd/journald.conf.d /run/log &&
    mount -t tmpfs tmpfs /run/log && cat >/run/systemd/journald.conf.d/test.conf`;
  const prepared = lab.exec("node1", ["sh", "-c", script], settings);
  assert.equal(prepared.code, 0, prepared.stderr);
  const file = join(folder(lab, "journal"), "journald");
  const ready = "test -S /run/systemd/journal/socket";
  await new LogReceiver(lab, "/lib/systemd/systemd-journald", ready, file).start();
  return (match) => {
    const { stdout } = lab.exec("node1", ["journalctl", "-o", "json", "--all", match]);
    return stdout
      .split("\n")
      .filter(Boolean)
      .map((line) => JSON.parse(line));
  };
}
