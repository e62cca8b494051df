// Node's compile cache is taken before a script runs, so it lacks the functions that V8 compiles on their first call.
// This cache is taken when a command ends.
import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Script } from "node:vm";
import { crc32 } from "node:zlib";

/** Loading bytecode takes time too, so these commands do not share a cache with the others. */
const SEPARATE_COMMANDS = ["up", "deploy", "dial-stdio"];
/** This many runs add their functions to a cache, because the first may be untypical, such as `up --help`. */
const WARM_UP_RUNS = 3;
/** The checksum of the source and the bytecode (4 bytes), then the number of runs (1 byte). V8 only checks the source's length. */
const HEADER_BYTES = 5;

/** Undefined on Windows. */
const uid = process.geteuid?.();

interface Entry {
  bytecode: Buffer;
  runs: number;
}

/** A compiled CommonJS bundle. */
export interface CompiledBundle {
  isCached: boolean;
  run(require: NodeJS.Require): void;
  /** Caches the functions that have been compiled so far. Never throws. */
  save(): void;
}

/** The path of the cache for a command line; undefined if caching is off. */
export function cacheFile(bundle: string, args: string[], env: NodeJS.ProcessEnv): string | undefined {
  const caches = env.XDG_CACHE_HOME || env.LOCALAPPDATA || (env.HOME && join(env.HOME, ".cache"));
  const dir = env.NODE_COMPILE_CACHE || (caches && join(caches, "creel"));
  if (!dir || env.NODE_DISABLE_COMPILE_CACHE) return undefined;
  const command = args.find((arg) => SEPARATE_COMMANDS.includes(arg)) ?? "other";
  const installation = crc32(`${bundle} ${process.execPath} ${uid}`).toString(16);
  return resolve(dir, `${command}-${installation}.bytecode`);
}

/** Compiles a bundle, using the cache file if it is valid. */
export function compileCached(bundle: string, cache: string | undefined): CompiledBundle {
  const source = readFileSync(bundle);
  const sourceChecksum = crc32(source, crc32(`${process.version} ${process.arch}`));
  const entry = cache ? readEntry(cache, sourceChecksum) : undefined;
  const script = new Script(`(function(require,__filename,__dirname){${source}\n})`, {
    filename: bundle,
    cachedData: entry?.bytecode,
  });
  const runs = entry && !script.cachedDataRejected ? entry.runs : 0;
  return {
    isCached: runs > 0,
    run: (require) => script.runInThisContext()(require, bundle, dirname(bundle)),
    save() {
      try {
        if (cache && runs < WARM_UP_RUNS && ownsDirectory(dirname(cache)))
          writeEntry(cache, sourceChecksum, { bytecode: script.createCachedData(), runs: runs + 1 });
      } catch {
        // A full or read-only disk only makes the next start slower.
      }
    },
  };
}

function readEntry(path: string, sourceChecksum: number): Entry | undefined {
  let fd: number | undefined;
  try {
    fd = openSync(path, "r");
    const stats = fstatSync(fd);
    // Never run code that another user could have written.
    if (uid !== undefined && (stats.uid !== uid || stats.mode & 0o022)) return undefined;
    const data = readFileSync(fd);
    const bytecode = data.subarray(HEADER_BYTES);
    const isIntact = data.readUInt32LE(0) === crc32(bytecode, sourceChecksum);
    return isIntact ? { bytecode, runs: data.readUInt8(4) } : undefined;
  } catch {
    // A missing or truncated cache is written again.
    return undefined;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

function writeEntry(path: string, sourceChecksum: number, { bytecode, runs }: Entry): void {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32LE(crc32(bytecode, sourceChecksum), 0);
  header.writeUInt8(runs, 4);
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const temporary = `${path}.${process.pid}`;
  try {
    writeFileSync(temporary, Buffer.concat([header, bytecode]), { mode: 0o600, flag: "wx" });
    renameSync(temporary, path);
  } finally {
    rmSync(temporary, { force: true });
  }
}

/** Checks the nearest existing directory: under sudo, root must leave no files in the user's home. */
function ownsDirectory(dir: string): boolean {
  if (uid === undefined) return true;
  return existsSync(dir) ? statSync(dir).uid === uid : ownsDirectory(dirname(dir));
}
