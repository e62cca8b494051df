import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Exit, readConfig } from "../src/config/config.ts";
import { registryOptions } from "../src/config/registry-options.ts";
import { parseHosts } from "../src/listen/listen.ts";

describe("the daemon's configuration", () => {
  let dir: string;
  let file: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creeld-"));
    file = join(dir, "daemon.json");
  });
  afterEach(() => rmSync(dir, { recursive: true, force: true }));
  const read = (...args: string[]) => readConfig(args, "1.2.3");
  const withFile = (content: unknown, ...args: string[]) => {
    writeFileSync(file, typeof content === "string" ? content : JSON.stringify(content));
    return read("--config-file", file, ...args);
  };

  it("accepts dockerd's flags", () => {
    const config = read(
      ...["--data-root", "/d", "--exec-root", "/e", "-H", "unix:///a", "--host", "unix:///b"],
      ...["--pidfile", "/p", "--log-level", "warning", "--label", "a=b", "--storage-driver", "vfs"],
    );
    assert.deepEqual(config.hosts, ["unix:///a", "unix:///b"]);
    assert.deepEqual([config.dataRoot, config.execRoot, config.pidfile], ["/d", "/e", "/p"]);
    assert.deepEqual([config.logLevel, config.labels, config.storageDriver], ["warn", ["a=b"], "vfs"]);
    assert.equal(config.engineSocket, "/e/engine.sock");
  });

  it("reads the default log driver of containers", () => {
    const wanted = ["local", ["max-size=1m", "max-file=2"]];
    const of = ({ logDriver, logOpts }: { logDriver: string; logOpts: string[] }) => [logDriver, logOpts];
    assert.deepEqual(
      of(read(..."--log-driver local --log-opt max-size=1m --log-opt max-file=2".split(" "))),
      wanted,
    );
    const options = { "max-size": "1m", "max-file": "2" };
    assert.deepEqual(of(withFile({ "log-driver": "local", "log-opts": options })), wanted);
    assert.throws(() => withFile({ "log-opts": { "max-file": 2 } }), {
      message: /log-opts must be an object/,
    });
  });

  it("reads generic resources, counted or by name", () => {
    const flags = ["gpu=a", "gpu=b", "ssd=3"].flatMap((entry) => ["--node-generic-resource", entry]);
    const wanted = { generic: { ssd: 3 }, named: { gpu: { names: ["a", "b"] } } };
    assert.deepEqual(read(...flags).genericResources, wanted);
    const inFile = { "node-generic-resources": ["gpu=a", "gpu=b", "ssd=3"] };
    assert.deepEqual(withFile(inFile).genericResources, wanted);
    for (const [entries, word] of [
      [["gpu"], /KIND=NUMBER/],
      [["gpu=a", "gpu=2"], /both a number and names/],
      [["memory=2"], /detected automatically/],
    ] as const) {
      const bad = { "node-generic-resources": entries };
      assert.throws(() => withFile(bad), { message: word });
    }
  });

  it("reads settings for registries from flags, the file and the environment", () => {
    const flags = {
      "--registry-mirror": "http://10.0.0.1:5000",
      "--insecure-registry": "registry.local:5000",
      "--max-concurrent-downloads": "7",
      "--https-proxy": "http://proxy:3128",
    };
    const { registry } = read(...Object.entries(flags).flat(), "--insecure-registry", "10.0.0.0/8");
    assert.deepEqual(registry.mirrors, ["http://10.0.0.1:5000/"]);
    assert.deepEqual(registry.insecure, ["registry.local:5000", "10.0.0.0/8"]);
    assert.deepEqual([registry.maxConcurrentDownloads, registry.maxConcurrentUploads], [7, 5]);
    assert.equal(registry.httpsProxy, "http://proxy:3128");
    const file = {
      "registry-mirrors": ["http://10.0.0.1:5000"],
      "insecure-registries": ["registry.local:5000", "10.0.0.0/8"],
      "max-concurrent-downloads": 7,
      proxies: { "https-proxy": "http://proxy:3128" },
    };
    assert.deepEqual(withFile(file).registry, registry);
    assert.throws(() => withFile(file, "--https-proxy", "http://other"), {
      message: /both as a flag and in the configuration file: proxies.https-proxy/,
    });
    assert.equal(read("--no-proxy", "c,.d").registry.noProxy, "c,.d");
    const env = { HTTP_PROXY: "http://a:1", https_proxy: "b:2", NO_PROXY: "c,.d" };
    const found = registryOptions({ httpProxy: "http://mine" }, env);
    assert.deepEqual([found.httpProxy, found.httpsProxy, found.noProxy], ["http://mine", "b:2", "c,.d"]);
  });

  it("explains invalid settings for registries without printing passwords", () => {
    for (const [key, value, words] of [
      ["registry-mirrors", ["mirror.local:5000"], /invalid registry mirror "mirror.local:5000": use a URL/],
      ["registry-mirrors", ["ftp://mirror"], /use a URL/],
      [
        "registry-mirrors",
        ["https://me:secret@mirror"],
        /"https:\/\/\*\*\*@mirror".* password cannot be part/,
      ],
      ["registry-mirrors", ["https://mirror/?a=b"], /query/],
      ["insecure-registries", ["10.0.0.0/33"], /"10.0.0.0\/33" is neither a CIDR/],
      ["insecure-registries", ["host/path"], /is neither a CIDR/],
      ["insecure-registries", ["a b"], /HOST, HOST:PORT or a CIDR/],
      ["max-concurrent-downloads", -1, /whole number/],
      ["max-concurrent-downloads", "3", /max-concurrent-downloads must be a number/],
      ["proxies", { "http-proxy": "http://me:secret@" }, /invalid http-proxy "http:\/\/\*\*\*@"/],
      ["proxies", "http://proxy", /proxies must be an object/],
      ["proxies", { "ftp-proxy": "" }, /any configuration option: proxies.ftp-proxy/],
    ] as const) {
      assert.throws(
        () => withFile({ [key]: value }),
        ({ message }: Error) => words.test(message) && !message.includes("secret"),
        `${key}: ${JSON.stringify(value)}`,
      );
    }
  });

  it("rejects unknown options and invalid values", () => {
    assert.throws(
      () => read("--nope"),
      (error) => error instanceof Exit && error.code === 125 && /unknown option '--nope'/.test(error.message),
    );
    assert.throws(() => read("left-over"), Exit);
    assert.throws(() => read("--label", "x"), { message: /NAME=VALUE/ });
    assert.throws(() => read("--metrics-addr", "9323"), { message: /use HOST:PORT/ });
    assert.throws(() => withFile({ "log-level": "loud" }), { message: /invalid logging level: loud/ });
  });

  it("reads a file, and rejects unknown and conflicting settings", () => {
    const config = withFile({ "data-root": "/d", hosts: ["unix:///x"], debug: true }, "--exec-root", "/e");
    assert.deepEqual([config.dataRoot, config.hosts, config.logLevel], ["/d", ["unix:///x"], "debug"]);
    assert.throws(() => withFile({ nope: 1 }), { message: /don't match any configuration option: nope/ });
    assert.throws(() => withFile({ hosts: "unix:///x" }), { message: /hosts must be a list of strings/ });
    assert.throws(() => withFile({ "data-root": "/d" }, "--data-root", "/e"), {
      message: /both as a flag and in the configuration file: data-root/,
    });
    writeFileSync(file, '\uFEFF{"labels": ["a=ü"]}', "utf16le");
    assert.deepEqual(read("--config-file", file).labels, ["a=ü"]);
    writeFileSync(file, '{\n"labels": ["a=ü"]}', "latin1");
    assert.throws(() => read("--config-file", file), { message: /daemon\.json:2:15: the text is not valid/ });
    assert.throws(() => withFile("{“debug”: true}"), { message: /daemon\.json:1:2: typographic quote “/ });
    for (const blank of ["", " \r\n", "\uFEFF"]) assert.deepEqual(withFile(blank), withFile({}));
    assert.throws(() => withFile("```json\n{}\n```\n"), {
      message: /daemon\.json:1:1: .* Markdown code fence/,
    });
    assert.throws(() => withFile("{"), { message: /unable to configure the daemon with file/ });
    assert.throws(() => read("--config-file", join(dir, "none.json")), { message: /ENOENT/ });
  });

  it("reads container defaults in dockerd's format", () => {
    const flags = [
      "--default-ulimit",
      "nofile=64000:65000",
      "--default-shm-size",
      "128m",
      "--dns",
      "10.0.0.1",
    ];
    const { containerDefaults } = read(...flags, "--no-new-privileges", "--default-pids-limit=9");
    assert.deepEqual(containerDefaults, {
      ulimits: [{ name: "nofile", soft: 64000, hard: 65000 }],
      shmSize: 128 << 20,
      dns: { servers: ["10.0.0.1"], options: [], search: [] },
      noNewPrivileges: true,
      pidsLimit: 9,
    });
    const inFile = {
      "default-ulimits": { nofile: { Name: "nofile", Soft: 64000, Hard: 65000 } },
      "default-shm-size": "128M",
      "default-pids-limit": 9,
      dns: ["10.0.0.1"],
      "no-new-privileges": true,
    };
    assert.deepEqual(withFile(inFile).containerDefaults, containerDefaults);
    assert.throws(() => withFile({ dns: ["dns.local"] }), { message: /dns.local: use an IP address/ });
    assert.throws(() => withFile({ "default-ulimits": { nofile: 1 } }), {
      message: /must be an object like/,
    });
  });

  it("suggests the nearest known key, and recognizes dockerd-only keys", () => {
    assert.throws(() => withFile({ "registry-miror": [] }), {
      message: /: registry-miror \(did you mean registry-mirrors\?\)/,
    });
    const { notices } = withFile({
      "live-restore": true,
      "exec-opts": ["native.cgroupdriver=systemd"],
      icc: true,
      "storage-driver": "overlay2",
    });
    assert.equal(notices.length, 2);
    assert.match(notices[0]!, /^live-restore has no effect: containers always keep running/);
    assert.throws(() => withFile({ icc: false }), {
      message: /icc is a dockerd setting that Creel does not support: separate containers/,
    });
    writeFileSync(file, JSON.stringify({ "live-restore": true }));
    assert.throws(() => read("--config-file", file, "--validate"), {
      code: 0,
      message: /^configuration OK\nlive-restore has no effect/,
    });
  });

  it("rejects tcp without client certificates, unless --insecure-tcp is set", () => {
    assert.throws(() => parseHosts(read("-H", "tcp://0.0.0.0:2375")), { message: /--tlsverify/ });
    assert.throws(() => parseHosts(read("-H", "tcp://0.0.0.0", "--tls")), { message: /--tlsverify/ });
    assert.deepEqual(parseHosts(read("-H", "tcp://", "--tlsverify"))[0], {
      scheme: "tcp",
      host: "127.0.0.1",
      port: 2376,
      name: "tcp://",
    });
    assert.deepEqual(parseHosts(read("-H", "tcp://[::1]:99", "--insecure-tcp"))[0], {
      scheme: "tcp",
      host: "::1",
      port: 99,
      name: "tcp://[::1]:99",
    });
    for (const bad of ["http://x", "tcp://a:b", "/run/x.sock"])
      assert.throws(() => parseHosts(read("-H", bad, "--insecure-tcp")), { message: /invalid bind address/ });
  });
});
