import { createHash, type Hash } from "node:crypto";
import {
  createWriteStream,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { Readable, Transform } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { type Pack, pack } from "tar-stream";
import { type Random, seededRandom } from "../../../shared/src/util/random.ts";
import { CACHE } from "../peers.ts";
import { Content } from "./content.ts";
import { filesOf, type LayerSpec } from "./layers.ts";

const SEED = 19;
/** Increase this when the same specification produces other bytes than before. */
const VERSION = 1;
/** Number of layers that are compressed in parallel. */
const AT_ONCE = 2;

/** A descriptor of a blob. */
export interface Descriptor {
  mediaType: string;
  digest: string;
  size: number;
}

/** An image on disk, as an OCI image layout. */
export interface ImageLayout {
  dir: string;
  manifest: Descriptor;
  config: Descriptor;
  layers: Descriptor[];
}

/** The path of a blob in a layout. */
export const blobPath = (dir: string, { digest }: Descriptor): string =>
  join(dir, "blobs/sha256", digest.slice("sha256:".length));

/** The compressed size of all layers. */
export const compressedSize = (image: ImageLayout): number =>
  image.layers.reduce((sum, layer) => sum + layer.size, 0);

/**
 * The image with these layers, from the cache folder. The first call builds it, which takes a minute or two for 1 GB.
 */
export async function cachedImage(
  name: string,
  specs: LayerSpec[],
  log: (line: string) => void,
): Promise<ImageLayout> {
  const recipe = createHash("sha256")
    .update(JSON.stringify([SEED, VERSION, specs]))
    .digest("hex");
  const dir = join(CACHE, "images", `${name}-${recipe.slice(0, 12)}`);
  if (!existsSync(dir)) {
    log(`making the image "${name}" in ${dir}, once`);
    rmSync(`${dir}.new`, { recursive: true, force: true });
    await build(`${dir}.new`, name, specs);
    renameSync(`${dir}.new`, dir);
  }
  const { manifests } = JSON.parse(readFileSync(join(dir, "index.json"), "utf8")) as {
    manifests: Descriptor[];
  };
  const manifest = manifests[0]!;
  return { dir, manifest, ...JSON.parse(readFileSync(blobPath(dir, manifest), "utf8")) };
}

async function build(dir: string, name: string, specs: LayerSpec[]): Promise<void> {
  mkdirSync(join(dir, "blobs/sha256"), { recursive: true });
  const content = new Content(seededRandom(SEED));
  const layers: { diffId: string; blob: Descriptor }[] = [];
  const waiting = [...specs.entries()];
  const work = async () => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const [i, spec] = next;
      layers[i] = await layer(dir, spec, content, seededRandom(SEED + 1 + i));
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  const created = "1970-01-01T00:00:00Z";
  const config = put(dir, "application/vnd.oci.image.config.v1+json", {
    architecture: process.arch === "arm64" ? "arm64" : "amd64",
    os: "linux",
    created,
    config: { Cmd: ["/none"] },
    rootfs: { type: "layers", diff_ids: layers.map(({ diffId }) => diffId) },
    history: specs.map(({ folder }) => ({ created, created_by: `creel bench: files in /${folder}` })),
  });
  const mediaType = "application/vnd.oci.image.manifest.v1+json";
  const blobs = layers.map(({ blob }) => blob);
  const manifest = put(dir, mediaType, { schemaVersion: 2, mediaType, config, layers: blobs });
  const annotations = {
    "io.containerd.image.name": `docker.io/library/creel-bench-${name}:latest`,
    "org.opencontainers.image.ref.name": "latest",
  };
  const index = { schemaVersion: 2, manifests: [{ ...manifest, annotations }] };
  writeFileSync(join(dir, "oci-layout"), JSON.stringify({ imageLayoutVersion: "1.0.0" }));
  writeFileSync(join(dir, "index.json"), JSON.stringify(index));
}

function put(dir: string, mediaType: string, document: unknown): Descriptor {
  const bytes = Buffer.from(JSON.stringify(document));
  const digest = `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
  const descriptor = { mediaType, digest, size: bytes.length };
  writeFileSync(blobPath(dir, descriptor), bytes);
  return descriptor;
}

/** A stream that hashes the data passing through it. */
function hashing(hash: Hash): Transform {
  return new Transform({
    transform(chunk: Buffer, _, done) {
      hash.update(chunk);
      done(null, chunk);
    },
  });
}

async function layer(
  dir: string,
  spec: LayerSpec,
  content: Content,
  random: Random,
): Promise<{ diffId: string; blob: Descriptor }> {
  const archive = pack();
  const plain = createHash("sha256");
  const packed = createHash("sha256");
  const file = createWriteStream(join(dir, `layer-${spec.folder.replaceAll("/", "-")}`));
  const written = pipeline(
    archive,
    hashing(plain),
    createGzip({ chunkSize: 1 << 18 }),
    hashing(packed),
    file,
  );
  await Promise.all([written, writeFiles(archive, spec, content, random)]);
  const digest = `sha256:${packed.digest("hex")}`;
  const blob = { mediaType: "application/vnd.oci.image.layer.v1.tar+gzip", digest, size: file.bytesWritten };
  renameSync(file.path, blobPath(dir, blob));
  return { diffId: `sha256:${plain.digest("hex")}`, blob };
}

async function writeFiles(archive: Pack, spec: LayerSpec, content: Content, random: Random): Promise<void> {
  const mtime = new Date(0);
  const folders = new Set<string>();
  for (const { path, size, kind } of filesOf(spec, random)) {
    const parts = path.split("/").slice(0, -1);
    for (let depth = 1; depth <= parts.length; depth++) {
      const folder = parts.slice(0, depth).join("/");
      if (folders.has(folder)) continue;
      folders.add(folder);
      archive.entry({ name: folder, type: "directory", mode: 0o755, mtime });
    }
    const mode = kind === "binary" ? 0o755 : 0o644;
    const pieces = Readable.from(content.pieces(kind, size, random));
    await pipeline(pieces, archive.entry({ name: path, size, mode, mtime }));
  }
  archive.finalize();
}
