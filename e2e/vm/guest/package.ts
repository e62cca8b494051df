import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { api, docker, FILES, ok, run } from "./tools.ts";

/** The Debian package of this checkout. */
export const PACKAGE = `${FILES}/creel.deb`;
/** The arguments with which dpkg installs it. */
export const INSTALL = ["--force-unsafe-io", "-i", PACKAGE];
/** Holds the output of the latest installation. */
export const INSTALL_LOG = "/var/log/creel-install.log";

const isInstalled = async (): Promise<boolean> =>
  (await run("dpkg-query", "-W", "-f", `\${db:Status-Status}`, "creel")).stdout === "installed";

/** Installs the package, and returns the output. */
export async function install(): Promise<string> {
  const { code, stdout, stderr } = await run("dpkg", ...INSTALL);
  const output = `${stdout}\n${stderr}`;
  writeFileSync(INSTALL_LOG, output);
  assert.equal(code, 0, output);
  return output;
}

/** Loads an image, unless the daemon has it. */
export async function ensureImage(name: "busybox" | "whoami"): Promise<void> {
  const images = await api<{ RepoTags: string[] | null }[]>("GET", "/images/json");
  if (!images.some(({ RepoTags }) => RepoTags?.includes(`${name}:latest`)))
    await docker("load", "-i", `${FILES}/${name}.tar`);
}

/** Fixture: the package is installed, and both images are loaded. */
export async function ensureInstalled(): Promise<void> {
  if (!(await isInstalled())) await install();
  await ensureImage("busybox");
  await ensureImage("whoami");
}

/** Fixture: the machine has neither the package nor its group, which a purge keeps. */
export async function ensurePurged(): Promise<void> {
  await ok("dpkg", "--purge", "creel");
  await run("groupdel", "creel");
}

/** Asserts that no file, unit or group of the package exists, and that dpkg has no unfinished work. */
export async function assertNotInstalled(): Promise<void> {
  assert.ok(!(await isInstalled()));
  assert.equal(await ok("dpkg", "--audit"), "");
  const directories = ["/etc", "/usr/bin", "/usr/lib", "/usr/share", "/var/lib", "/var/cache"];
  const names = ["-name", "*creel*", "!", "-name", "creel-check*"];
  assert.equal(await ok("find", ...directories, "-maxdepth", "4", ...names), "");
  assert.ok(!readdirSync("/run").includes("docker.sock"));
  assert.doesNotMatch(readFileSync("/etc/group", "utf8"), /^creel:/m);
}

/** Asserts that no process, socket, mount or network interface of Creel exists. */
export async function assertNotRunning(): Promise<void> {
  const { stdout } = await run("sh", "-c", "readlink /proc/[0-9]*/exe");
  assert.doesNotMatch(stdout, /^\/usr\/lib\/creel\//m);
  for (const name of ["creel.sock", "engine.sock", "engine.pid"])
    assert.ok(!existsSync(`/run/creel/${name}`), name);
  assert.doesNotMatch(readFileSync("/proc/self/mounts", "utf8"), / \/var\/lib\/creel\//);
  assert.doesNotMatch(readdirSync("/sys/class/net").join(), /creel/);
}
