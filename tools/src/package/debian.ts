import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { root } from "../root.ts";
import { architectureOf } from "./native-build.ts";
import { NOTICES } from "./notices.ts";
import { version } from "./tree.ts";

/** The minimum glibc version that the binaries require. */
function oldestGlibc(programs: string): string {
  const minor = readdirSync(programs).flatMap((name) =>
    [...readFileSync(join(programs, name), "latin1").matchAll(/\0GLIBC_2\.(\d+)\0/g)].map((match) =>
      Number(match[1]),
    ),
  );
  return `2.${Math.max(...minor)}`;
}

function control(tree: string, architecture: string): string {
  const kilobytes = execFileSync("du", ["-sk", tree], { encoding: "utf8" }).split("\t")[0];
  const glibc = oldestGlibc(join(tree, "usr/lib/creel/build/native"));
  const restic = existsSync(join(tree, "usr/lib/creel/build/native/restic")) ? "" : "restic, ";
  return `Package: creel
Version: ${version}
Architecture: ${architecture}
Maintainer: The Creel authors <creel@localhost>
Installed-Size: ${kilobytes}
Depends: libc6 (>= ${glibc}), libgcc-s1, libstdc++6, libatomic1, passwd
Recommends: ca-certificates, procps, ${restic}rsync
Suggests: docker-cli | docker.io, git, lego
Section: admin
Priority: optional
Description: container orchestrator for Docker's clients
 Creel joins Linux machines into a cluster and runs services on it. Every node
 is also a complete container engine, which the docker client controls.
`;
}

/**
 * Makes a Debian package of the tree. The programs go to /usr/lib/creel; /usr/bin links to them. Returns the package's path.
 */
export function packDebian(tree: string, directory: string, level: number): string {
  const architecture = architectureOf(join(tree, "build/native/creel-engine"));
  // Stage beside the tree, since links cannot cross file systems.
  const stage = `${tree}.debian`;
  const move = (from: string, to: string) => {
    mkdirSync(dirname(join(stage, to)), { recursive: true });
    renameSync(join(stage, from), join(stage, to));
  };
  removeTreeSync(stage);
  try {
    mkdirSync(join(stage, "usr/lib"), { recursive: true });
    execFileSync("cp", ["--archive", "--link", tree, join(stage, "usr/lib/creel")]);
    move("usr/lib/creel/share", "usr/share");
    execFileSync("gzip", ["-9nf", "--recursive", join(stage, "usr/share/man")]);
    // The originals stay, with creeld-setup: `creel cluster create` copies this installation to other machines.
    const unit = (name: string, to: string) =>
      cpSync(join(tree, "systemd", name), join(stage, "usr/lib", to), { recursive: true });
    for (const name of [
      "creeld.service",
      "creeld.socket",
      "creeld.slice",
      "creel-containers.service",
      "creel-vpn.target",
    ])
      unit(name, `systemd/system/${name}`);
    unit("drop-ins", "systemd/system");
    unit("creel.sysusers", "sysusers.d/creel.conf");
    unit("creel.tmpfiles", "tmpfiles.d/creel.conf");
    cpSync(join(tree, "LICENSE"), join(stage, "usr/share/doc/creel/copyright"));
    symlinkSync(`../../../lib/creel/${NOTICES}`, join(stage, "usr/share/doc/creel", NOTICES));
    cpSync(join(tree, "systemd/creel.needrestart"), join(stage, "etc/needrestart/conf.d/creel.conf"));
    // The folder for daemon.json.
    mkdirSync(join(stage, "etc/creel"), { recursive: true });
    mkdirSync(join(stage, "usr/bin"));
    for (const name of ["creel", "creeld"])
      symlinkSync(`../lib/creel/bin/${name}`, join(stage, "usr/bin", name));
    symlinkSync("../lib/creel/build/native/creel-runtime", join(stage, "usr/bin/creel-runtime"));
    cpSync(join(root, "deploy/debian"), join(stage, "DEBIAN"), { recursive: true });
    writeFileSync(join(stage, "DEBIAN/control"), control(stage, architecture));
    const file = join(directory, `creel_${version}_${architecture}.deb`);
    const compression = level === 0 ? ["-Znone"] : ["-Zgzip", `-z${level}`];
    execFileSync("dpkg-deb", ["--root-owner-group", ...compression, "--build", stage, file], {
      stdio: ["ignore", "ignore", "inherit"],
    });
    return file;
  } finally {
    removeTreeSync(stage);
  }
}
