// The restic in Creel's packages, compiled from its Go module.
import { execFileSync, spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { type Component, licenseFilesIn } from "./components.ts";
import type { Architecture } from "./native-build.ts";

/** The checksum also covers the module's go.sum, which pins its dependencies. */
export const RESTIC = { version: "0.19.1", sum: "h1:LQKkar5/gYxay1OCokAWPBNiLr1lTpt4fhdM4GWqSlY=" };
/** The build tags of restic's official releases, without self-update. */
const TAGS = "-tags=disable_grpc_modules";
/** From this minor version on, Go fetches the toolchain that a module asks for. */
const OLDEST_GO = 21;

/** What to install before this machine can compile restic; undefined if it can. */
export function missingForRestic(): string | undefined {
  const minor = /go1\.(\d+)/.exec(spawnSync("go", ["version"], { encoding: "utf8" }).stdout ?? "")?.[1];
  return Number(minor) >= OLDEST_GO ? undefined : `Go 1.${OLDEST_GO} or newer`;
}

function go(cwd: string, architecture: Architecture, ...args: string[]): string {
  const env = { ...process.env, CGO_ENABLED: "0", GOOS: "linux", GOARCH: architecture };
  return execFileSync("go", args, { cwd, env, encoding: "utf8", stdio: "pipe" });
}

function sourceFolder(architecture: Architecture): string {
  const module = `github.com/restic/restic@v${RESTIC.version}`;
  const { Dir, Sum } = JSON.parse(go(tmpdir(), architecture, "mod", "download", "-json", module));
  if (Sum !== RESTIC.sum) throw new Error(`${module} has the checksum ${Sum}, not ${RESTIC.sum}`);
  return Dir;
}

/** Compiles a static program. The first time takes minutes. */
export function compileRestic(architecture: Architecture, file: string): void {
  go(
    sourceFolder(architecture),
    architecture,
    "build",
    "-trimpath",
    TAGS,
    "-ldflags=-s -w",
    "-o",
    file,
    "./cmd/restic",
  );
}

/** Describes restic, with the licences of all Go modules that are linked into it. */
export function resticComponent(architecture: Architecture): Component {
  const format = "-f={{with .Module}}{{.Dir}}{{end}}";
  const folders = go(sourceFolder(architecture), architecture, "list", "-deps", TAGS, format, "./cmd/restic");
  return {
    ...{ origin: "generic", name: "restic", version: RESTIC.version, license: "BSD-2-Clause" },
    authors: ["The restic authors, and those of its Go modules"],
    licenseFiles: [...new Set(folders.match(/.+/g))].flatMap(licenseFilesIn),
  };
}
