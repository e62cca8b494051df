// Backup repository servers, on this machine's end of a lab's bridge.
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { compileRestic, RESTIC } from "../../../tools/src/package/restic.ts";
import { writeCertificates } from "../../../tools/src/vm/certificates.ts";
import { program } from "../clients/cli.ts";
import { installed } from "../clients/clients.ts";
import { until } from "../wait.ts";

/** Debian's rclone has no S3 server, and its restic is the oldest that Creel supports. */
const PACKAGES = ["rclone=1.73", "restic=0.18"];

/** The folder with rclone and a newer restic, from conda-forge, which needs micromamba. */
export function newerPrograms(): string {
  return join(condaPackages(...PACKAGES), "bin");
}

/** Gives nodes the restic from Creel's packages, the newest supported version, until they reboot. */
export function useNewestRestic(lab: Lab, ...nodes: string[]): void {
  const architecture = process.arch === "arm64" ? "arm64" : "amd64";
  const folder = installed(`restic-${RESTIC.version}`, (path) =>
    compileRestic(architecture, join(path, "restic")),
  );
  const command = ["mount", "--bind", join(folder, "restic"), program("which", ["restic"]).stdout.trim()];
  for (const node of nodes) assert.equal(lab.exec(node, command).code, 0);
}

/** The folder in which these packages of conda-forge are installed. */
export function condaPackages(...packages: string[]): string {
  const folder = installed(packages.join("-"), (path) => {
    const { code, stderr } = program("micromamba", [
      "create",
      "-qy",
      "-p",
      join(path, "env"),
      "-c",
      "conda-forge",
      ...packages,
    ]);
    assert.equal(code, 0, stderr);
  });
  return join(folder, "env");
}

/** A server that can be killed and started again. */
export class StorageServer {
  /** The arguments of `creel backup init` that name it and its credentials. */
  readonly initArguments: string[];
  readonly #command: string[];
  readonly #address: { host: string; port: number };
  #process: ChildProcess | undefined;

  private constructor(command: string[], address: { host: string; port: number }, initArguments: string[]) {
    this.#command = command;
    this.#address = address;
    this.initArguments = initArguments;
  }

  /** rclone's S3 server, without the bucket, which `creel backup init` creates. */
  static s3(lab: Lab): Promise<StorageServer> {
    const [dir, host, port] = [join(lab.dir, "s3"), hostOf(lab), 9000];
    mkdirSync(dir, { recursive: true });
    const credentials = join(lab.dir, "credentials");
    writeFileSync(credentials, "export AWS_ACCESS_KEY_ID=creel\r\nAWS_SECRET_ACCESS_KEY='se cret'\r\n");
    const options = ["--addr", `${host}:${port}`, "--auth-key", "creel,se cret", "--config", ""];
    const command = [join(newerPrograms(), "rclone"), "serve", "s3", ...options, dir];
    return new StorageServer(command, { host, port }, [
      `s3:http://${host}:${port}/backups`,
      "--env-file",
      credentials,
    ]).start();
  }

  /** rclone's server for restic, which removes nothing but locks. */
  static appendOnly(lab: Lab): Promise<StorageServer> {
    const [dir, host, port] = [join(lab.dir, "append-only"), hostOf(lab), 8000];
    mkdirSync(dir);
    const options = [
      "--append-only",
      "--addr",
      `${host}:${port}`,
      "--user",
      "creel",
      "--pass",
      "secret",
      "--config",
      "",
    ];
    const command = [join(newerPrograms(), "rclone"), "serve", "restic", ...options, dir];
    return new StorageServer(command, { host, port }, [`rest:http://creel:secret@${host}:${port}/`]).start();
  }

  /** rclone's server for restic, with a certificate from a private CA. */
  static withOwnAuthority(lab: Lab): Promise<StorageServer> {
    const [dir, host, port] = [join(lab.dir, "tls"), hostOf(lab), 8443];
    writeCertificates(dir, [host]);
    writeFileSync(join(dir, "variables"), `RESTIC_CACERT=${join(dir, "ca.pem")}\n`);
    mkdirSync(join(dir, "files"));
    const tls = ["--cert", join(dir, "server-cert.pem"), "--key", join(dir, "server-key.pem")];
    const options = ["--addr", `${host}:${port}`, ...tls, "--config", ""];
    const command = [join(newerPrograms(), "rclone"), "serve", "restic", ...options, join(dir, "files")];
    return new StorageServer(command, { host, port }, [
      `rest:https://${host}:${port}/`,
      "--env-file",
      join(dir, "variables"),
    ]).start();
  }

  /** OpenSSH's server, for SFTP only. */
  static sftp(lab: Lab): Promise<StorageServer> {
    const [host, port, key, hosts] = [
      hostOf(lab),
      2222,
      join(lab.dir, "sftp-key"),
      join(lab.dir, "sftp-hosts"),
    ];
    program("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
    writeFileSync(hosts, `[${host}]:${port} ${readFileSync(`${key}.pub`, "utf8")}`);
    mkdirSync("/run/sshd", { recursive: true });
    const options = [
      `ListenAddress=${host}:${port}`,
      `AuthorizedKeysFile=${key}.pub`,
      ...["StrictModes=no", "PidFile=none", "AuthenticationMethods=publickey", "DisableForwarding=yes"],
      ...["Subsystem=sftp internal-sftp", "ForceCommand=internal-sftp"],
    ];
    const command = [
      program("which", ["sshd"]).stdout.trim(),
      "-D",
      "-f",
      "/dev/null",
      "-h",
      key,
      ...options.flatMap((each) => ["-o", each]),
    ];
    const location = `sftp://root@${host}:${port}/${join(lab.dir, "sftp")}`;
    return new StorageServer(command, { host, port }, [
      location,
      "--ssh-key",
      key,
      "--ssh-known-hosts",
      hosts,
    ]).start();
  }

  async start(): Promise<this> {
    this.#process ??= spawn(this.#command[0]!, this.#command.slice(1), { stdio: "ignore" });
    await until(`${this.#command[0]} listens`, async () => {
      const socket = connect(this.#address);
      return await once(socket, "connect").finally(() => socket.destroy());
    });
    return this;
  }

  async kill(): Promise<void> {
    const running = this.#process;
    this.#process = undefined;
    if (running?.kill("SIGKILL")) await once(running, "exit");
  }
}

function hostOf(lab: Lab): string {
  return lab.nodes[0]!.address.replace(/\d+$/, "1");
}
