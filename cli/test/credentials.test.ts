import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Credentials, HUB, registryOf, serverName } from "../src/config/credentials.ts";

/** A credential helper that keeps what it receives in files beside it. */
const HELPER = `#!/bin/sh
cd "$(dirname "$0")" || exit 1
input=$(cat)
case $1 in
  store) printf %s "$input" > stored ;;
  get) grep -sF "\\"ServerURL\\":\\"$input\\"" stored || { echo "credentials not found in native keychain"; exit 1; } ;;
  erase) rm stored ;;
esac
`;

describe("credentials for registries", () => {
  let dir: string;
  const { PATH } = process.env;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-credentials-"));
  });
  afterEach(() => {
    process.env.PATH = PATH;
    rmSync(dir, { recursive: true, force: true });
  });
  const config = () => JSON.parse(readFileSync(join(dir, "config.json"), "utf8"));
  const write = (content: object) => writeFileSync(join(dir, "config.json"), JSON.stringify(content));

  it("are stored as docker stores them, and leave other settings unchanged", () => {
    write({ auths: { other: { auth: "b3RoZXI6cHc=" } }, psFormat: "x", HttpHeaders: { a: "b" } });
    const store = new Credentials(dir);
    const password = 'p:ä" \\';
    assert.equal(store.save("registry:5000", { username: "me", password }), "");
    const auth = Buffer.from(`me:${password}`).toString("base64");
    assert.deepEqual(config(), {
      auths: { other: { auth: "b3RoZXI6cHc=" }, "registry:5000": { auth } },
      psFormat: "x",
      HttpHeaders: { a: "b" },
    });
    assert.equal(statSync(join(dir, "config.json")).mode & 0o777, 0o600);
    assert.deepEqual(store.find("registry:5000"), {
      username: "me",
      password,
      serveraddress: "registry:5000",
    });
    assert.ok(store.remove("registry:5000"));
    assert.ok(!store.remove("registry:5000"));
    assert.equal(store.find("registry:5000"), undefined);
    assert.equal(store.find("other")?.password, "pw");
  });

  it("may be an identity token", () => {
    const store = new Credentials(dir);
    store.save(HUB, { username: "me", password: "secret", identitytoken: "token" });
    assert.ok(!Buffer.from(config().auths[HUB].auth, "base64").toString().includes("secret"));
    assert.deepEqual(store.find(HUB), { username: "me", identitytoken: "token", serveraddress: HUB });
  });

  it("are found under the keys of old versions", () => {
    write({ auths: { "https://registry:5000/v1/": { auth: "bWU6cHc=" } } });
    assert.equal(new Credentials(dir).find("registry:5000")?.username, "me");
  });

  it("are removed under the keys of old versions too", () => {
    write({ auths: { "https://registry:5000/v1/": { auth: "bWU6cHc=" } } });
    const store = new Credentials(dir);
    store.save("registry:5000", { username: "new", password: "secret" });
    assert.equal(store.find("registry:5000")?.username, "new");
    assert.ok(store.remove("registry:5000"));
    assert.equal(store.find("registry:5000"), undefined);
  });

  it("are stored by a credential helper if one is configured", () => {
    writeFileSync(join(dir, "docker-credential-test"), HELPER, { mode: 0o755 });
    process.env.PATH = `${dir}:${PATH}`;
    write({ credsStore: "nowhere", credHelpers: { "registry:5000": "test" } });
    const store = new Credentials(dir);
    assert.equal(store.find("registry:5000"), undefined);
    assert.equal(store.save("registry:5000", { username: "me", password: "secret" }), "test");
    assert.deepEqual(config().auths, { "registry:5000": {} });
    assert.equal(store.find("registry:5000")?.password, "secret");
    store.save("registry:5000", { username: "me", identitytoken: "token" });
    assert.equal(store.find("registry:5000")?.identitytoken, "token");
    assert.ok(store.remove("registry:5000"));
    assert.equal(store.find("registry:5000"), undefined);
    assert.throws(() => store.find("other"), { message: /docker-credential-nowhere failed/ });
  });

  for (const [platform, helper, extension] of [
    ["darwin", "osxkeychain", ""],
    ["win32", "wincred", ".cmd"],
  ])
    it(`go to ${helper} by default on ${platform}`, () => {
      writeFileSync(join(dir, `docker-credential-${helper}${extension}`), HELPER, { mode: 0o755 });
      process.env.PATH = `${dir}:${PATH}`;
      const real = process.platform;
      Object.defineProperty(process, "platform", { value: platform });
      // Node's shell on Windows
      process.env.comspec = "/bin/sh";
      try {
        assert.equal(new Credentials(dir).save(HUB, { username: "me", password: "secret" }), helper);
        assert.equal(new Credentials(dir).find(HUB)?.password, "secret");
      } finally {
        Object.defineProperty(process, "platform", { value: real });
        delete process.env.comspec;
      }
    });

  it("are read for all registries, even if a credential helper fails", () => {
    write({ auths: { "registry:5000": { auth: Buffer.from("me:secret").toString("base64") }, none: {} } });
    const failures: string[] = [];
    const all = () => new Credentials(dir).all((error) => failures.push(error.message));
    assert.deepEqual(all(), {
      "registry:5000": { username: "me", password: "secret", serveraddress: "registry:5000" },
    });
    assert.deepEqual(failures, []);
    write({ auths: {}, credHelpers: { other: "nowhere" } });
    assert.deepEqual(all(), {});
    assert.match(failures.join(), /docker-credential-nowhere failed/);
  });

  it("are selected by the registry in an image's name", () => {
    for (const name of ["debian", "me/app:1", "docker.io/library/debian", "index.docker.io/me/app"])
      assert.equal(registryOf(name), HUB, name);
    assert.equal(registryOf("registry:5000/app"), "registry:5000");
    assert.equal(registryOf("localhost/app"), "localhost");
    assert.equal(serverName("https://registry.example.com/v2/"), "registry.example.com");
    assert.equal(serverName("docker.io"), HUB);
  });
});
