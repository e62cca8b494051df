import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { Agent, get, type IncomingMessage } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { tar } from "../../../tools/src/image.ts";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { openConnection, raw } from "../../src/clients/raw.ts";
import { killProgram, pidOf } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

/** More than all buffers on the way can hold. It is text, with a period that no buffer's size shares. */
const CONTENT = Buffer.alloc(16 << 20, "0123456789abcdefghijklmnopqrstuvwxyz\n");
const md5 = (data: string | Buffer) => createHash("md5").update(data).digest("hex");
const chunk = (data: Buffer) =>
  Buffer.concat([Buffer.from(`${data.length.toString(16)}\r\n`), data, Buffer.from("\r\n")]);

describe("bulk streams", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  let cli: Cli;
  let dir: string;
  let socketPath: string;

  before(async () => {
    cli = docker(fixture.lab);
    socketPath = fixture.lab.socket("node1");
    dir = mkdtempSync(join(tmpdir(), "ce-streams-"));
    writeFileSync(join(dir, "large"), CONTENT);
    await loadTestImages(fixture.lab);
    await cli.ok("run", "-d", "--name", "box", "--network", "none", "busybox", "sleep", "1000");
    await cli.ok("cp", join(dir, "large"), "box:/large");
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  const sumOf = async (path: string) =>
    (await cli.ok("exec", "box", "busybox", "md5sum", path)).split(" ")[0];
  const exists = async (path: string) => (await cli.run(["exec", "box", "ls", path])).code === 0;
  const putHead = (path: string, framing: string) =>
    `PUT /containers/box/archive?path=${path} HTTP/1.1\r\nHost: docker\r\n${framing}\r\n\r\n`;
  async function download(agent?: Agent, path = "box/archive?path=/large"): Promise<IncomingMessage> {
    const request = get({ socketPath, path: `/containers/${path}`, agent: agent ?? false });
    return (await once(request, "response"))[0];
  }
  /** Begins a download and stops reading it. The function that it returns reads on. */
  async function stall(path: string): Promise<() => Promise<{ data: Buffer; isWhole: boolean }>> {
    const response = await download(undefined, path);
    assert.equal(response.statusCode, 200);
    const ended = finished(response).then(
      () => true,
      () => false,
    );
    await once(response, "readable");
    return async () => {
      const parts: Buffer[] = [];
      response.on("data", (part) => parts.push(part)).resume();
      const isWhole = await ended;
      return { data: Buffer.concat(parts), isWhole };
    };
  }
  /** Starts a container with /tree/large and /tree/other/file. */
  async function runWithTree(name: string, ...options: string[]): Promise<void> {
    await cli.ok("run", "-d", "--name", name, "--network", "none", ...options, "busybox", "sleep", "1000");
    const archive = await tar([
      { path: "tree/large", content: CONTENT },
      { path: "tree/other/file", content: Buffer.from("the last file") },
    ]);
    assert.equal((await raw(socketPath, "PUT", `/containers/${name}/archive?path=/`, archive)).status, 200);
  }
  function assertCutOff({ data, isWhole }: { data: Buffer; isWhole: boolean }): void {
    assert.equal(isWhole, false);
    assert.ok(!data.subarray(-1024).equals(Buffer.alloc(1024)), "the archive has an end");
  }

  it("arrive intact, without passing through creeld", async () => {
    const { lab } = fixture;
    const creeld = pidOf(lab, "node1", "creeld");
    const bytesRead = () => Number(/rchar: (\d+)/.exec(lab.sh("node1", `cat /proc/${creeld}/io`))![1]);
    const bypassing = async (words: string[], input?: Buffer) => {
      const before = bytesRead();
      const { code, stdout, stderr } = await cli.run(words, { input });
      assert.equal(code, 0, stderr);
      assert.ok(bytesRead() - before < CONTENT.length / 2, `creeld has read the data of ${words.join(" ")}`);
      return stdout;
    };
    await bypassing(["cp", join(dir, "large"), "box:/copy"]);
    await bypassing(["cp", "box:/copy", join(dir, "copy")]);
    assert.equal(md5(readFileSync(join(dir, "copy"))), md5(CONTENT));
    assert.equal(md5(await bypassing(["exec", "-i", "box", "cat"], CONTENT)), md5(CONTENT));
    const run = ["run", "--rm", "-i", "--network", "none", "--log-driver", "none"];
    assert.ok((await bypassing([...run, "busybox", "busybox", "md5sum"], CONTENT)).startsWith(md5(CONTENT)));
    await cli.ok("exec", "box", "rm", "/copy");
    const archive = join(dir, "archive.tar");
    await bypassing(["export", "-o", archive, "box"]);
    await bypassing(["import", archive, "exported"]);
    await bypassing(["save", "-o", archive, "exported"]);
    await cli.ok("rmi", "exported");
    await bypassing(["load", "-i", archive]);
    assert.equal(md5(await bypassing([...run, "exported", "/bin/cat", "/large"])), md5(CONTENT));
  });

  it("may be uploaded with a length, and leave the connection of a download usable", async () => {
    const archive = await tar([{ path: "sized", content: CONTENT }]);
    assert.equal((await raw(socketPath, "PUT", "/containers/box/archive?path=/", archive)).status, 200);
    assert.equal(await sumOf("/sized"), md5(CONTENT));
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const sockets = new Set();
    for (const _ of [1, 2]) {
      const response = await download(agent);
      sockets.add(response.socket);
      assert.ok((await buffer(response)).includes(CONTENT));
    }
    agent.destroy();
    assert.equal(sockets.size, 1);
  });

  it("report a failed upload to a client that sends everything before it reads", async () => {
    const socket = await openConnection(socketPath);
    socket.write(putHead("/missing", "Transfer-Encoding: chunked"));
    socket.write(chunk(CONTENT));
    assert.ifError(await new Promise((resolve) => socket.write("0\r\n\r\n", resolve)));
    assert.match(await text(socket), /^HTTP\/1\.1 404 .*Could not find the file \/missing/s);
  });

  it("fail if an upload is cut off, even between two files", async () => {
    const archive = await tar([{ path: "first", content: Buffer.alloc(512, "x") }]);
    const firstFile = archive.subarray(0, -1024);
    for (const [framing, body] of [
      ["Transfer-Encoding: chunked", chunk(firstFile)],
      [`Content-Length: ${archive.length}`, firstFile],
    ] as const) {
      const socket = await openConnection(socketPath);
      socket.end(Buffer.concat([Buffer.from(putHead("/tmp", framing)), body]));
      assert.match(await text(socket), /^HTTP\/1\.1 [45].*disconnected before the end of the request/s);
    }
  });

  it("close the input of an exec whose client disappears", async () => {
    const rest = fixture.lab.rest("node1");
    const { Id } = await rest.post<{ Id: string }>("/containers/box/exec", {
      Cmd: ["sh", "-c", "cat; touch /ended"],
      AttachStdin: true,
      AttachStdout: true,
    });
    const socket = await openConnection(socketPath);
    const headers = "Host: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 2";
    socket.write(`POST /exec/${Id}/start HTTP/1.1\r\n${headers}\r\n\r\n{}early`);
    let output = "";
    socket.on("data", (part) => (output += part));
    await until("the echo of input that came with the request", async () => output.endsWith("early"));
    // It leaves input and output behind.
    socket.pause().write(CONTENT);
    assert.equal(await exists("/ended"), false);
    socket.destroy();
    await until("the end of the input", () => exists("/ended"));
  });

  it("fail if the container is removed during a copy or an export", async () => {
    await runWithTree("removed");
    const [copy, exported] = [await stall("removed/archive?path=/tree"), await stall("removed/export")];
    await cli.ok("rm", "-f", "removed");
    assertCutOff(await copy());
    assert.equal((await exported()).isWhole, false);
  });

  it("fail at the container's exit only if a volume goes with it", async () => {
    await runWithTree("stopped", "-v", "/tree/other");
    const withVolume = await stall("stopped/archive?path=/tree");
    const without = await stall("stopped/archive?path=/tree/large");
    await cli.ok("kill", "stopped");
    await cli.ok("wait", "stopped");
    assertCutOff(await withVolume());
    const { data, isWhole } = await without();
    assert.ok(isWhole && data.includes(CONTENT));
  });

  it("skip a file that the container deletes, and fail at one that shrinks", async () => {
    await runWithTree("busy");
    const deleting = await stall("busy/archive?path=/tree");
    await cli.ok("exec", "busy", "rm", "-r", "/tree/other");
    const { data, isWhole } = await deleting();
    assert.ok(isWhole && data.includes(CONTENT));
    const shrinking = await stall("busy/archive?path=/tree/large");
    await cli.ok("exec", "busy", "sh", "-c", ": > /tree/large");
    assertCutOff(await shrinking());
  });

  it("fail an export at a file that shrinks", async () => {
    await cli.ok("run", "-d", "--name", "shrinking", "--network", "none", "busybox", "sleep", "1000");
    // The export stalls in this file, which is the first of the root directory.
    await cli.ok("cp", join(dir, "large"), "shrinking:/.a");
    const exported = await stall("shrinking/export");
    await cli.ok("exec", "shrinking", "sh", "-c", ": > /.a");
    assertCutOff(await exported());
  });

  it("have all files of a log whose container is removed meanwhile", async () => {
    const line = "x".repeat(1000);
    const script = `for i in $(seq 1 4000); do echo $i ${line}; done`;
    const options = ["--network", "none", "--log-opt", "max-size=1m", "--log-opt", "max-file=30"];
    const gated = `echo begin; until [ -e /go ]; do sleep 0.1; done; ${script}`;
    await cli.ok("run", "-d", "--name", "talker", ...options, "busybox", "sh", "-c", gated);
    const follower = await stall("talker/logs?stdout=1&follow=1");
    await cli.ok("cp", join(dir, "large"), "talker:/go");
    await cli.ok("wait", "talker");
    const reader = await stall("talker/logs?stdout=1");
    await cli.ok("rm", "talker");
    for (const readOn of [follower, reader]) {
      const { data, isWhole } = await readOn();
      assert.ok(isWhole);
      assert.equal(data.toString("latin1").split(` ${line}\n`).length - 1, 4000);
    }
  });

  for (const program of ["engine", "creeld"] as const)
    it(`do not look complete if ${program} is killed`, async () => {
      const response = await download();
      const cutOff = once(response, "error");
      const script = `cat /large; touch /${program}; sleep 1000`;
      const exec = creel(fixture.lab).run(["exec", "box", "sh", "-c", script]);
      await until("the output", () => exists(`/${program}`));
      await killProgram(fixture.lab, "node1", program);
      response.resume();
      await cutOff;
      assert.notEqual((await exec).code, 0);
    });
});
