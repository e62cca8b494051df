import assert from "node:assert/strict";
import { once } from "node:events";
import { get, type IncomingMessage, request } from "node:http";
import { buffer, text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { Project } from "../../src/clients/project.ts";
import { runningTasks } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

/** More than the socket buffers hold. */
const SIZE = 32 * 2 ** 20;
const UPLOAD_SIZE = 100_000;
/** Longer than the wait for any ordinary request. */
const LONG_MS = 12_000;
const COUNT = Buffer.from(
  '#!/bin/sh\nn=$(busybox head -c "$CONTENT_LENGTH" | busybox wc -c)\nprintf "\\r\\n$n"\n',
);

describe("a long transfer on a published port", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let files: Project;
  before(async () => {
    takeOffline(fixture.lab);
    const script = [
      { path: "www/" },
      { path: "www/cgi-bin/" },
      { path: "www/cgi-bin/count", content: COUNT, mode: 0o755 },
    ];
    await loadEverywhere(fixture.lab, [await busyboxImage("busybox:latest", script)]);
    files = new Project(fixture.lab, "files");
    await deploy(1);
  });

  function deploy(version: number): Promise<string> {
    const web = {
      image: "busybox",
      command: ["sh", "-c", `busybox truncate -s ${SIZE} /www/file; exec busybox httpd -f -p 80 -h /www`],
      environment: { VERSION: `${version}` },
      ports: ["8080:80"],
      stop_signal: "SIGKILL",
      stop_grace_period: "5m",
      deploy: { replicas: 2, update_config: { parallelism: 2 } },
    };
    return files.write({ "compose.yaml": JSON.stringify({ services: { web } }) }).ok("up");
  }
  const url = (path: string) => `http://${fixture.lab.nodes[0]?.address}:8080${path}`;
  const responseOf = async (sent: ReturnType<typeof request>) =>
    ((await once(sent, "response")) as [IncomingMessage])[0];
  /** One for each replica. They stall until they are read. */
  const startDownloads = () => Promise.all([1, 2].map(() => responseOf(get(url("/file"), { agent: false }))));
  const sizesOf = (downloads: IncomingMessage[]) =>
    Promise.all(downloads.map(async (each) => (await buffer(each)).length));
  const draining = async () => {
    const tasks = await fixture.lab
      .rest("node1")
      .get<{ DesiredState: string; Status: { State: string } }[]>("/tasks");
    return tasks.filter(
      ({ DesiredState, Status }) => DesiredState !== "running" && Status.State === "running",
    ).length;
  };

  it("finishes during an update, in either direction", async () => {
    const downloads = await startDownloads();
    const upload = request(url("/cgi-bin/count"), {
      method: "POST",
      agent: false,
      headers: { "content-length": UPLOAD_SIZE },
    });
    let sent = 0;
    const trickle = setInterval(() => {
      upload.write("x");
      sent++;
    }, 50);
    async function transfer(): Promise<void> {
      await until("the old tasks drain", async () => (await draining()) === 2, 180_000);
      await delay(LONG_MS);
      assert.deepEqual(await sizesOf(downloads), [SIZE, SIZE]);
      await delay(LONG_MS / 2);
      clearInterval(trickle);
      upload.end("x".repeat(UPLOAD_SIZE - sent));
    }
    try {
      const [count] = await Promise.all([responseOf(upload).then(text), transfer(), deploy(2)]);
      assert.equal(Number(count), UPLOAD_SIZE);
    } finally {
      clearInterval(trickle);
    }
    await until("the old tasks are gone", async () => (await draining()) === 0);
  });

  it("finishes during a scale-down, but does not delay the stop of the last replica", async () => {
    const downloads = await startDownloads();
    await files.ok("service", "scale", "-d", "files_web=1");
    await delay(LONG_MS);
    assert.deepEqual(await sizesOf(downloads), [SIZE, SIZE]);
    await until("the task is gone", async () => (await draining()) === 0);

    const last = await startDownloads();
    for (const each of last) each.on("error", () => {});
    await files.ok("service", "scale", "-d", "files_web=0");
    await until(
      "no task runs",
      async () => (await runningTasks(fixture.lab, "node1", "files_web")).length + (await draining()) === 0,
    );
    for (const each of last) each.destroy();
  });
});
