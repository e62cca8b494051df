import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { until } from "../wait.ts";
import { TestAuthority } from "./certificates.ts";

/** How a registry is served; by default over plain HTTP and without authentication. */
export interface RegistryOptions {
  /** The lab's host that it runs on. */
  node?: string;
  port?: number;
  /** Use TLS, with a certificate of a new CA; `certificates` has its ca.pem. */
  tls?: boolean;
  /** Users and their passwords; without it no login is needed. */
  users?: Record<string, string>;
  /** The storage folder of a registry that ran before. */
  storage?: string;
  /** The server, in place of Debian's. */
  program?: string;
}

/**
 * Debian's docker-registry on a host of a lab. It is killed with the host, and its files are removed with the lab.
 * The hosts reach it by `address`, and accept it without TLS if creeld has the flag `--insecure-registry
 * 10.213.0.0/16`.
 */
export class TestRegistry {
  /** HOST:PORT */
  readonly address: string;
  /** The folder of its repositories. */
  readonly storage: string;
  /** The folder of ca.pem, and of a client's cert.pem and key.pem; empty without TLS. */
  readonly certificates: string;
  readonly #lab: Lab;
  readonly #node: string;
  readonly #pid: string;
  readonly #user: string | undefined;

  private constructor(
    lab: Lab,
    node: string,
    pid: string,
    user: string | undefined,
    paths: Pick<TestRegistry, "address" | "storage" | "certificates">,
  ) {
    this.#lab = lab;
    this.#node = node;
    this.#pid = pid;
    this.#user = user;
    this.address = paths.address;
    this.storage = paths.storage;
    this.certificates = paths.certificates;
  }

  static async start(lab: Lab, options: RegistryOptions = {}): Promise<TestRegistry> {
    const { node = "node1", port = 5000, tls = false, users } = options;
    const dir = mkdtempSync(join(lab.dir, node, "registry-"));
    const storage = options.storage ?? join(dir, "storage");
    mkdirSync(storage, { recursive: true });
    const host = lab.node(node).address;
    const certificates = tls
      ? await (await TestAuthority.create()).issue(join(dir, "tls"), "registry", { addresses: [host] })
      : "";
    if (users)
      writeFileSync(join(dir, "htpasswd"), Object.entries(users).map(passwordLine(lab, node)).join(""));
    const config = {
      version: "0.1",
      log: { level: "info" },
      storage: { filesystem: { rootdirectory: storage }, delete: { enabled: true } },
      http: {
        addr: `:${port}`,
        ...(tls && {
          tls: { certificate: join(certificates, "cert.pem"), key: join(certificates, "key.pem") },
        }),
      },
      ...(users && { auth: { htpasswd: { realm: "test", path: join(dir, "htpasswd") } } }),
    };
    // JSON is YAML
    writeFileSync(join(dir, "config.yml"), JSON.stringify(config));
    const command = '"$1" serve "$0/config.yml" >"$0/log" 2>&1 & echo $!';
    const started = lab.exec(node, ["sh", "-c", command, dir, options.program ?? "docker-registry"]);
    assert.equal(started.code, 0, started.stderr);
    const [user] = Object.entries(users ?? {}).map((each) => each.join(":"));
    const address = `${host}:${port}`;
    const paths = { address, storage, certificates };
    const registry = new TestRegistry(lab, node, started.stdout.trim(), user, paths);
    await until(`docker-registry on ${address}`, async () => registry.#listens(port)).catch((error) => {
      throw new Error(`${error.message}\n${readFileSync(join(dir, "log"), "utf8")}`, { cause: error });
    });
    return registry;
  }

  /** Copies an image to the registry with skopeo; `source` is `docker-archive:FILE` or `oci:DIRECTORY`. */
  put(source: string, name: string, ...flags: string[]): void {
    const credentials = this.#user === undefined ? [] : ["--dest-creds", this.#user];
    const args = [
      "copy",
      "--quiet",
      "--insecure-policy",
      "--dest-tls-verify=false",
      ...credentials,
      ...flags,
    ];
    const { code, stderr } = this.#lab.exec(this.#node, [
      "skopeo",
      ...args,
      source,
      `docker://${this.address}/${name}`,
    ]);
    assert.equal(code, 0, `skopeo copy ${source} ${name}: ${stderr}`);
  }

  /** Adds an index of manifests that its repository has, as `REPOSITORY:TAG`. The registry must be open to all. */
  putIndex(name: string, manifests: object[]): void {
    const mediaType = "application/vnd.oci.image.index.v1+json";
    const url = `http://${this.address}/v2/${name.replace(":", "/manifests/")}`;
    const { code, stderr } = this.#lab.exec(
      this.#node,
      [
        "curl",
        "-fsS",
        "--noproxy",
        "*",
        "-XPUT",
        "-H",
        `Content-Type: ${mediaType}`,
        "--data-binary",
        "@-",
        url,
      ],
      JSON.stringify({ schemaVersion: 2, mediaType, manifests }),
    );
    assert.equal(code, 0, stderr);
  }

  /** Stops the registry; its storage can be used by another one. */
  async stop(): Promise<void> {
    this.#lab.exec(this.#node, ["kill", this.#pid]);
    const port = Number(this.address.split(":")[1]);
    await until(`the end of docker-registry on ${this.address}`, async () => !this.#listens(port));
  }

  #listens(port: number): boolean {
    const { stdout } = this.#lab.exec(this.#node, ["cat", "/proc/net/tcp6", "/proc/net/tcp"]);
    const hex = port.toString(16).toUpperCase().padStart(4, "0");
    return new RegExp(`^\\s*\\d+: \\w+:${hex} \\w+:0000 0A `, "m").test(stdout);
  }
}

/** A user's line in an htpasswd file. */
function passwordLine(lab: Lab, node: string) {
  return ([user, password]: [string, string]): string => {
    const { code, stdout, stderr } = lab.exec(node, ["htpasswd", "-niB", user], password);
    assert.equal(code, 0, `htpasswd: ${stderr}`);
    return `${stdout.trim()}\n`;
  };
}
