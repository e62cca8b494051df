import type { Random } from "../../../shared/src/util/random.ts";
import type { Kind } from "./content.ts";

/** The content of a layer. */
export interface LayerSpec {
  /** The folder of its files. */
  folder: string;
  /** Bytes of all files together. */
  bytes: number;
  /** The number of files: most are small, a few are large, as on real systems. */
  files: number;
  /** Shares of text and of compressed data; the rest is machine code. */
  text: number;
  packed: number;
}

const MB = 1_000_000;

/** 1 GB in 8 layers with 46,000 files: a base system, packages, a runtime, dependencies, a model, an application. */
export const LARGE: LayerSpec[] = [
  { folder: "usr/share", bytes: 110 * MB, files: 7500, text: 0.6, packed: 0.1 },
  { folder: "usr/lib", bytes: 250 * MB, files: 9000, text: 0.3, packed: 0.02 },
  { folder: "usr/local/lib", bytes: 160 * MB, files: 5000, text: 0.4, packed: 0.02 },
  { folder: "srv/node_modules", bytes: 180 * MB, files: 22_000, text: 0.95, packed: 0 },
  { folder: "srv/model", bytes: 200 * MB, files: 3, text: 0, packed: 0.3 },
  { folder: "srv/app", bytes: 60 * MB, files: 2000, text: 0.8, packed: 0.05 },
  { folder: "srv/assets", bytes: 38 * MB, files: 450, text: 0.1, packed: 0.9 },
  { folder: "etc", bytes: 2 * MB, files: 50, text: 1, packed: 0 },
];

/** 250 MB in 4 layers with 10,000 files. */
export const MEDIUM: LayerSpec[] = [
  { folder: "usr/lib", bytes: 110 * MB, files: 5000, text: 0.4, packed: 0.05 },
  { folder: "srv/node_modules", bytes: 40 * MB, files: 4700, text: 0.95, packed: 0 },
  { folder: "srv/model", bytes: 98 * MB, files: 2, text: 0, packed: 0.3 },
  { folder: "etc", bytes: 2 * MB, files: 300, text: 1, packed: 0 },
];

/** A file of a layer. */
export interface LayerFile {
  path: string;
  size: number;
  kind: Kind;
}

/** The spread of file sizes: the mean is eleven times the median. */
const SPREAD = 2.2;
const FILES_IN_FOLDER = 25;

/** The files of a layer, sorted by folder. */
export function filesOf(spec: LayerSpec, random: Random): LayerFile[] {
  const weights = Array.from({ length: spec.files }, () => Math.exp(SPREAD * normal(random)));
  const scale = spec.bytes / weights.reduce((sum, each) => sum + each);
  return weights.map((weight, i) => {
    const chance = random.next();
    const kind = chance < spec.text ? "text" : chance < spec.text + spec.packed ? "packed" : "binary";
    const folder = Math.floor(i / FILES_IN_FOLDER);
    const path = `${spec.folder}/part${Math.floor(folder / FILES_IN_FOLDER)}/module${folder}/file${i}.${kind}`;
    return { path, size: Math.ceil(weight * scale), kind };
  });
}

/** A normally distributed number (Box and Muller's method). */
function normal(random: Random): number {
  return Math.sqrt(-2 * Math.log(1 - random.next())) * Math.cos(2 * Math.PI * random.next());
}
