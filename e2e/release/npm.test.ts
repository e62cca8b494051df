// Every way to install with npm, from the last commit, with each version of npm.
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { parse } from "yaml";
import { packClient } from "../../tools/src/package/client.ts";
import { packNpm } from "../../tools/src/package/npm.ts";
import { version, writeTree } from "../../tools/src/package/tree.ts";
import { root } from "../../tools/src/root.ts";
import { ReleaseServer } from "../src/servers/release-server.ts";
import { NPM_VERSIONS, npmDirectory } from "./npm-versions.ts";

const NOBODY = 65534;
const CLIENT = `creel-client-${version}.tgz`;
const VERSION_LINE = `Creel version ${version}`;

/** Takes this checkout's programs instead of compiling them for each npm. install.test.ts compiles. */
const cargoWrapper = (cargo: string): string => `#!/bin/sh -e
case $1 in build | rustc) ;; *) exec "${cargo}" "$@" ;; esac
mkdir -p target/release && cd target/release
cp "${root}"/build/native/* .
cp "${root}/node-raft-server/raft.node" libnode_raft_server.so
for file in *; do touch "\${file%.*}.d"; done
`;

/** Returns the last line of the script's output. */
async function sh(
  script: string,
  cwd: string,
  env: NodeJS.ProcessEnv,
  uid?: number,
): Promise<string | undefined> {
  const { stdout } = await promisify(execFile)("/bin/sh", ["-ec", script], { cwd, env, uid, gid: uid });
  return stdout.trimEnd().split("\n").at(-1);
}

/** The command that installs the client in the workflow that `creel init` writes for a new project in `cwd`. */
function installStepOfInit(cwd: string): string {
  execFileSync("git", ["init", "--quiet", cwd]);
  writeFileSync(join(cwd, "Dockerfile"), "FROM busybox\nEXPOSE 8000\n");
  const env = { PATH: process.env.PATH, HOME: cwd };
  execFileSync(join(root, "bin/creel"), ["init", "--ci", "github", "--hostname", "site.internal"], {
    cwd,
    env,
  });
  const steps: { run?: string }[] = parse(readFileSync(join(cwd, ".github/workflows/creel.yml"), "utf8")).jobs
    .deploy.steps;
  return steps.find(({ run }) => run?.startsWith("npm "))?.run ?? assert.fail("no step runs npm");
}

describe("installing with npm", function () {
  this.timeout(1_200_000);
  let dir: string;
  let workflowInstall: string;
  let server: ReleaseServer;
  const at = (path: string): string => join(dir, path);
  /** The environment without the settings that the parent npm exports. */
  const userEnv = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !name.startsWith("npm_")),
  );

  before(async () => {
    dir = mkdtempSync(join(tmpdir(), "ce-npm-"));
    chmodSync(dir, 0o755);
    const output = (script: string): string =>
      execFileSync("sh", ["-c", script], { encoding: "utf8" }).trim();
    userEnv.npm_config_registry = output("npm config get registry");
    userEnv.npm_config_update_notifier = "false";
    execFileSync("git", ["clone", "--quiet", "--bare", root, at("creel.git")]);
    for (const name of ["shell", "cargo", "home"]) mkdirSync(at(name));
    writeFileSync(at("npmrc"), "allow-scripts=esbuild\n");
    symlinkSync("/bin/sh", at("shell/sh"));
    writeFileSync(at("cargo/cargo"), cargoWrapper(output("command -v cargo")), { mode: 0o755 });
    workflowInstall = installStepOfInit(at("project"));
    packClient(dir);
    writeTree(at("tree"));
    packNpm(at("tree"), dir, 1);
    server = await ReleaseServer.start(dir);
  });
  after(() => {
    server?.close();
    rmSync(dir, { recursive: true, force: true });
  });

  for (const npm of NPM_VERSIONS)
    describe(npm, () => {
      let env: NodeJS.ProcessEnv;
      before(async () => {
        env = {
          ...userEnv,
          PATH: `${npmDirectory(npm)}:${at("cargo")}:${process.env.PATH}`,
          npm_config_prefix: at("prefix"),
        };
        assert.equal(await sh("npm --version", dir, env), npm);
      });
      afterEach(() => {
        for (const name of ["prefix", "home/a clone"]) rmSync(at(name), { recursive: true, force: true });
      });

      it("packs the client in a fresh clone, without root and with only node, npm and sh on the PATH", async () => {
        await sh(
          `git clone -q --no-hardlinks creel.git "home/a clone"; chown -R ${NOBODY}:${NOBODY} home`,
          dir,
          env,
        );
        const bare = {
          ...env,
          HOME: at("home"),
          PATH: `${npmDirectory(npm)}:${at("shell")}`,
          NODE_ENV: "production",
          npm_config_userconfig: at("npmrc"),
        };
        const inClone = (script: string) => sh(script, at("home/a clone"), bare, NOBODY);
        const archive = await inClone("npm run package:client");
        assert.equal(await inClone("node_modules/.bin/node --version"), process.version);
        assert.equal(
          await inClone("npm install --no-audit; node_modules/.bin/node --version"),
          process.version,
        );
        assert.equal(
          await sh(`npm install -g "${archive}"; prefix/bin/creel --version`, dir, env),
          VERSION_LINE,
        );
      });

      for (const source of ["URL", "path"])
        it(`installs the client from a ${source} as the workflows of creel init do`, async () => {
          const CREEL_CLIENT = `${source === "URL" ? server.url : "."}/${CLIENT}`;
          assert.equal(
            await sh(`${workflowInstall}; prefix/bin/creel --version`, dir, { ...env, CREEL_CLIENT }),
            VERSION_LINE,
          );
        });

      const packages = {
        "its package": `./creel-${version}.tgz`,
        "a git URL": '--allow-git=all "git+file://$PWD/creel.git"',
      };
      for (const [name, args] of Object.entries(packages))
        it(`installs a node from ${name}, and uninstalls it`, async () => {
          await sh(`npm install -g ${args}`, dir, env);
          const script = `test -x prefix/bin/creeld-setup
            prefix/lib/node_modules/creel/${name === "a git URL" ? "build/package/" : ""}build/native/creel-engine --version
            prefix/bin/creeld --version
            prefix/bin/creel --version`;
          assert.equal(await sh(script, dir, { PATH: "/usr/bin:/bin", HOME: dir }), VERSION_LINE);
          assert.equal(
            await sh(
              "npm uninstall -g creel >&2; find prefix ! -type d ! -name .package-lock.json",
              dir,
              env,
            ),
            "",
          );
        });
    });
});
