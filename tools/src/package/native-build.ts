import { closeSync, existsSync, openSync, readSync } from "node:fs";
import { join } from "node:path";
import { native, root } from "../root.ts";

/** The supported architectures by Debian name, each with its npm name, compiler name and ELF machine number. */
export const ARCHITECTURES = {
  amd64: { npm: "x64", machine: "x86_64", elf: 62 },
  arm64: { npm: "arm64", machine: "aarch64", elf: 183 },
} as const;
export type Architecture = keyof typeof ARCHITECTURES;
export const ALL_ARCHITECTURES = Object.keys(ARCHITECTURES) as Architecture[];

export const PROGRAMS = ["creel-engine", "creel-shim", "creel-runtime", "creel-proxy", "creel-lab"];

/** The parts of a package that are compiled for one architecture. */
export interface NativeBuild {
  architecture: Architecture;
  /** The folder with the {@link PROGRAMS}. */
  programs: string;
  addon: string;
  node: string;
}

/** The Rust target triple of the architecture. */
export const targetOf = (architecture: Architecture): string =>
  `${ARCHITECTURES[architecture].machine}-unknown-linux-gnu`;

/** Whether this machine has the architecture. */
export const isOwn = (architecture: Architecture): boolean =>
  ARCHITECTURES[architecture].npm === process.arch;

/** The command for a tool such as `gcc` or `strip`, with a prefix when cross-compiling. */
export const toolFor = (architecture: Architecture, tool: string): string =>
  isOwn(architecture) ? tool : `${ARCHITECTURES[architecture].machine}-linux-gnu-${tool}`;

/** The architecture that a program or library is compiled for. */
export function architectureOf(file: string): Architecture {
  if (!existsSync(file)) throw new Error(`${file} is missing`);
  const header = Buffer.alloc(20);
  const descriptor = openSync(file, "r");
  readSync(descriptor, header);
  closeSync(descriptor);
  const found = ALL_ARCHITECTURES.find((each) => ARCHITECTURES[each].elf === header.readUInt16LE(18));
  if (header.toString("latin1", 0, 4) !== "\x7fELF" || found === undefined)
    throw new Error(`${file} is not a program for Linux on amd64 or arm64`);
  return found;
}

/** The latest output of `npm run build` or `npm test`. */
export function ownBuild(): NativeBuild {
  return {
    architecture: architectureOf(native("creel-engine")),
    programs: join(root, "build/native"),
    addon: join(root, "node-raft-server/raft.node"),
    node: join(root, "node_modules/.bin/node"),
  };
}
