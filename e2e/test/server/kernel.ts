// Containers on cgroup v2 and AppArmor. Most cases are bugs that runc or crun once had.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { busyboxImage } from "../../src/images/images.ts";
import { until } from "../../src/wait.ts";
import { type Server, WAIT_MS } from "./server.ts";

const CRYPTO_SOCKET = `#include <stdio.h>
#include <sys/socket.h>
int main(void) { socket(AF_ALG, SOCK_SEQPACKET, 0); printf("%m"); }`;
/** Nests cgroups like systemd and docker:dind, and puts a child in a frozen cgroup. */
const NESTING = `cd /sys/fs/cgroup; mkdir -p init jobs/frozen; echo 1 > init/cgroup.procs
  until echo +memory +pids > cgroup.subtree_control; do sleep 1; done
  sleep 77777 & echo $! > jobs/frozen/cgroup.procs; echo 1 > jobs/frozen/cgroup.freeze; touch /ready; wait`;

/** busybox, with a program that opens a socket of the kernel's crypto API. */
export function toolsImage(dir: string): Promise<Buffer> {
  execFileSync("cc", ["-static", "-xc", "-o", join(dir, "alg"), "-"], { input: CRYPTO_SOCKET });
  return busyboxImage(undefined, [{ path: "bin/alg", content: readFileSync(join(dir, "alg")), mode: 0o755 }]);
}

export function kernelTests(server: () => Server): void {
  const creel = (line: string, ...more: string[]): Promise<string> => server().creel(line, ...more);
  const files = async (id: string, names: string): Promise<string[]> =>
    (await server().sh(`cd /sys/fs/cgroup/creel/${id}*; cat ${names}`)).split("\n");

  it("denies AF_ALG by AppArmor, also where seccomp lets it pass", async () => {
    const run = "run --rm --network none --security-opt seccomp=unconfined";
    assert.equal(await creel(`${run} busybox alg`), "Permission denied");
    assert.match(
      await creel(`${run} --security-opt apparmor=unconfined busybox alg`),
      /Success|not supported/,
    );
  });

  it("checks, enters, pauses and removes a container that makes its own cgroups", async () => {
    const id = await creel(
      "run -d --privileged --health-interval 5s --health-cmd",
      "test -e /ready",
      "busybox",
      "sh",
      "-c",
      NESTING,
    );
    const isHealthy = async (): Promise<boolean> =>
      (await creel(`inspect -f {{.State.Health.Status}} ${id}`)) === "healthy";
    await until("it is healthy", isHealthy, WAIT_MS / 4, 3000);
    assert.equal(await creel(`exec ${id} cat /proc/self/cgroup`), "0::/init");
    assert.match(await creel(`top ${id}`), /sleep 77777/);
    await creel(`pause ${id}`);
    await assert.rejects(creel(`exec ${id} true`), /paused/);
    await creel(`rm -f ${id}`);
    assert.ok(!(await server().sh("ls /sys/fs/cgroup/creel")).includes(id));
  });

  it("kills all processes of a container in the host's PID namespace", async () => {
    const id = await creel("run -d --pid host busybox sh -c", "sleep 88888 & sleep 88888 & wait");
    await creel(`rm -f ${id}`);
    assert.doesNotMatch(await server().sh("ps ax"), /sleep 88888/);
  });

  it("sets limits, keeps them when systemd reloads, and lifts them", async () => {
    const id = await creel(
      "run -d -m 32m --memory-swap 32m --cpu-quota 50000 --cpu-shares 1024 --pids-limit 9 busybox sleep 9999",
    );
    const limits = (): Promise<string[]> =>
      files(id, "memory.max memory.swap.max cpu.max cpu.weight pids.max");
    await server().sh("systemctl daemon-reload");
    assert.deepEqual(await limits(), ["33554432", "0", "50000 100000", "100", "9"]);
    await creel(`update --memory-swap=-1 --cpu-quota=-1 --pids-limit=-1 ${id}`);
    assert.deepEqual(await limits(), ["33554432", "max", "max 100000", "100", "max"]);
    await creel(`rm -f ${id}`);
  });

  it("reports a task of which the kernel has killed a child process", async () => {
    const script = "sleep 5; dd if=/dev/zero of=/dev/null bs=64M count=1; exec sleep 9999";
    await creel(
      "service create -d --no-resolve-image --name leak --limit-memory 16m --stop-signal KILL busybox sh -c",
      script,
    );
    const isReported = async (): Promise<boolean> =>
      /leak ran out of memory/.test(await creel("status").catch(String));
    await until("status names it", isReported, WAIT_MS / 4, 5000).finally(() => creel("service rm leak"));
  });
}
