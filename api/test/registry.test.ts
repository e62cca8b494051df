import assert from "node:assert/strict";
import { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import { repositoryOf, withTag } from "@creel/shared/image-reference";
import { readRegistryAuth, toRegistryAuth } from "../src/http/registry-auth.ts";
import { progressBar, toProgressMessage } from "../src/map/progress.ts";
import { toRegistryConfig, withoutUser } from "../src/map/registry-config.ts";

const line = (value: { id?: string; status?: string; stream?: string; current?: number; total?: number }) =>
  toProgressMessage({
    kind: { $case: "line", value: { id: "", status: "", stream: "", current: 0, total: 0, ...value } },
  });

describe("registry credentials of a request", () => {
  const password = 'pw:ä"ö\\ 漢字 ~~??>>';
  const config = { username: "me", password, serveraddress: "registry.local:5000" };
  const encoded = Buffer.from(JSON.stringify(config));

  it("are accepted in standard and URL-safe base64, with and without padding", () => {
    const standard = encoded.toString("base64");
    const forms = [encoded.toString("base64url"), standard, standard.replace(/=+$/, "")];
    assert.match(standard, /[+/]/);
    assert.match(standard, /=$/);
    for (const header of [...forms, standard.replaceAll("+", "-").replaceAll("/", "_")]) {
      const auth = readRegistryAuth(header);
      assert.deepEqual([auth?.username, auth?.password], ["me", password]);
      assert.equal(auth?.serverAddress, "registry.local:5000");
    }
  });

  it("are optional", () => {
    const empty = ["{}", "null", '{"serveraddress":"x"}'].map((json) => Buffer.from(json).toString("base64"));
    for (const header of [undefined, "", "X", "123", "{}", "!!", "//4=", ...empty])
      assert.equal(readRegistryAuth(header), undefined);
  });

  it("may be a token, or user and password in one field as in Docker's configuration file", () => {
    assert.equal(toRegistryAuth({ identitytoken: "t" })?.identityToken, "t");
    assert.equal(toRegistryAuth({ registrytoken: "t" })?.registryToken, "t");
    const both = toRegistryAuth({ auth: Buffer.from("me:a:b").toString("base64") });
    assert.deepEqual([both?.username, both?.password], ["me", "a:b"]);
  });

  it("are not repeated in errors", () => {
    const secret = "hunter2";
    for (const text of [
      `{"password":"${secret}"`,
      `["${secret}"]`,
      `"${secret}"`,
      `{"password":["${secret}"]}`,
    ])
      assert.throws(
        () => readRegistryAuth(Buffer.from(text).toString("base64url")),
        (error: Error & { status: number }) =>
          error.status === 400 &&
          /invalid X-Registry-Auth/.test(error.message) &&
          !error.message.includes(secret),
        text,
      );
    assert.throws(() => readRegistryAuth('{"username":"me"}'), { message: /not base64/ });
    assert.throws(() => readRegistryAuth(Buffer.from([0x7b, 0xff, 0xfe]).toString("base64")), {
      message: /not JSON/,
    });
  });
});

describe("progress of a pull or push", () => {
  it("has the format of Docker's progress messages", () => {
    assert.deepEqual(line({ id: "latest", status: "Pulling from library/debian" }), {
      status: "Pulling from library/debian",
      id: "latest",
    });
    assert.deepEqual(line({ status: "Digest: sha256:1" }), { status: "Digest: sha256:1" });
    assert.deepEqual(line({ id: "a1", status: "Pull complete" }), {
      status: "Pull complete",
      progressDetail: {},
      id: "a1",
    });
    assert.deepEqual(line({ id: "a1", status: "Downloading", current: 36445, total: 1065138 }), {
      status: "Downloading",
      progressDetail: { current: 36445, total: 1065138 },
      progress: `[=>${" ".repeat(49)}]  36.45kB/1.065MB`,
      id: "a1",
    });
    const pushed = { tag: "latest", digest: "sha256:1", size: 527 };
    assert.deepEqual(toProgressMessage({ kind: { $case: "pushed", value: pushed } }), {
      progressDetail: {},
      aux: { Tag: "latest", Digest: "sha256:1", Size: 527 },
    });
  });

  it("has dockerd's progress bars", () => {
    assert.equal(progressBar(1065138, 1065138), `[${"=".repeat(50)}>]  1.065MB/1.065MB`);
    assert.equal(progressBar(2004992, 1982362), `[${"=".repeat(50)}>]  2.005MB`);
    assert.equal(progressBar(1000, 0), "     1kB");
  });
});

describe("image references", () => {
  it("have the same repository in all forms", () => {
    for (const name of [
      "debian",
      "debian:12",
      "library/debian",
      "docker.io/library/debian@sha256:1",
      "index.docker.io/debian",
    ])
      assert.equal(repositoryOf(name), "debian", name);
    assert.equal(repositoryOf("registry:5000/library/debian:12"), "registry:5000/library/debian");
    assert.equal(repositoryOf("docker.io/me/app"), "me/app");
  });

  it("get another tag or digest", () => {
    assert.equal(withTag("registry:5000/app", "1"), "registry:5000/app:1");
    assert.equal(withTag("app:1", "sha256:0"), "app@sha256:0");
    assert.equal(withTag("app@sha256:0", ""), "app@sha256:0");
  });
});

describe("the registry configuration in docker info", () => {
  it("has the configured mirrors and insecure registries", () => {
    const options = RegistryOptions.fromPartial({
      mirrors: ["http://m/"],
      insecure: ["10.0.0.0/8", "r:5000"],
    });
    const { InsecureRegistryCIDRs, IndexConfigs, Mirrors } = toRegistryConfig(options);
    assert.deepEqual(InsecureRegistryCIDRs, ["10.0.0.0/8", "::1/128", "127.0.0.0/8"]);
    assert.deepEqual(Mirrors, ["http://m/"]);
    assert.deepEqual(IndexConfigs, {
      "docker.io": { Name: "docker.io", Mirrors: ["http://m/"], Secure: true, Official: true },
      "r:5000": { Name: "r:5000", Mirrors: [], Secure: false, Official: false },
    });
    assert.equal(withoutUser("http://me:secret@proxy:1"), "http://xxxxx:xxxxx@proxy:1");
  });
});
