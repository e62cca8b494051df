// `npm run release`: a signed folder that any web server or release page can serve (docs/contributors/releasing.md).
import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { Command } from "commander";
import { compressionOption } from "./src/package/compression.ts";
import { ALL_ARCHITECTURES, type NativeBuild } from "./src/package/native-build.ts";
import { missingForRestic } from "./src/package/restic.ts";
import { version } from "./src/package/tree.ts";
import { buildIn, compile, missingFor } from "./src/release/builds.ts";
import { writeRelease } from "./src/release/folder.ts";
import { publicKeyOf, sign } from "./src/release/signing.ts";
import { root } from "./src/root.ts";
import { notPassedIn } from "./src/testing/history.ts";
import { readHistory } from "./src/testing/history-file.ts";
import { stagesOf } from "./src/testing/stages.ts";

interface Options {
  key: string;
  out: string;
  native?: string[];
  compression: number;
}

/** Resolves a path against the user's working directory, since npm runs scripts in the checkout's root. */
const given = (path: string): string => resolve(process.env.INIT_CWD ?? "", path);

function address(): string {
  const url = (process.env.CREEL_RELEASE_URL ?? "").replace(/\/+$/, "");
  if (url && !/^https?:\/\/[^\s'"@?#\\]+$/.test(url))
    throw new Error(
      "CREEL_RELEASE_URL must be the http:// or https:// address of a folder, without a password or a query",
    );
  return url;
}

function compileAll(): NativeBuild[] {
  for (const architecture of ALL_ARCHITECTURES) {
    const command = missingFor(architecture);
    if (command)
      throw new Error(
        `this machine cannot compile for ${architecture}: run ${command}, or give built programs with --native`,
      );
  }
  return ALL_ARCHITECTURES.map(compile);
}

function listUntested(): void {
  const lines = notPassedIn(version, stagesOf("long"), readHistory());
  if (lines.length === 0) return;
  for (const line of lines) console.error(`  ${line}`);
  console.error(
    `Warning: these ${lines.length} stages have not passed in ${version}: run npm run test:long -- --oldest`,
  );
}

function release(o: Options): void {
  const out = given(o.out);
  if (existsSync(out) && readdirSync(out).length > 0)
    throw new Error(`${out} is not empty: remove it, or choose another folder with --out`);
  const publisher = { url: address(), key: publicKeyOf(given(o.key)) };
  const missing = missingForRestic();
  if (missing) throw new Error(`this machine cannot compile restic: install ${missing}`);
  const builds = o.native?.map((dir) => buildIn(given(dir))) ?? compileAll();
  const architectures = new Set(builds.map((build) => build.architecture));
  if (architectures.size < builds.length) throw new Error("--native names two folders of one architecture");
  writeRelease(out, builds, publisher, o.compression);
  sign(out, given(o.key));
  for (const name of readdirSync(out)) console.log(join(out, name));
  listUntested();
  for (const each of ALL_ARCHITECTURES)
    if (!architectures.has(each)) console.error(`Warning: the release has no packages for ${each}.`);
  if (!publisher.url)
    console.error("Warning: CREEL_RELEASE_URL is not set, so the release's users must set it.");
}

const command = new Command("npm run release --")
  .description(
    "make a signed folder with all packages. CREEL_RELEASE_URL is the address at which it will be served",
  )
  .requiredOption(
    "--key <file>",
    "OpenSSH key that signs it: a private one, or the public one of a key in ssh-agent",
  )
  .option("--out <dir>", "an empty or new folder", join(root, "build/release", version))
  .option(
    "--native <dirs...>",
    "package the programs in these folders, one for each architecture, and compile none",
  )
  .addOption(compressionOption())
  .parse();
try {
  release(command.opts());
} catch (error) {
  command.error(`creel: ${(error as Error).message}`);
}
