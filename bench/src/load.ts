import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../tools/src/image.ts";
import type { Rest } from "../../tools/src/rest.ts";

const crate = join(import.meta.dirname, "../load");
const TAG = "creel-bench-load:latest";

/** Builds the static load program, and returns its path. */
export function buildLoad(): string {
  const env: NodeJS.ProcessEnv = { ...process.env, RUSTFLAGS: "-C target-feature=+crt-static" };
  delete env.CARGO_TARGET_DIR;
  execFileSync("cargo", ["build", "--release", "--locked", "--quiet"], { cwd: crate, env, stdio: "inherit" });
  return join(crate, "target/release/load");
}

/** An image that contains only the load program: its name and archive. */
export async function loadImage(program: string): Promise<{ tag: string; archive: Buffer }> {
  const files = [{ path: "load", content: readFileSync(program), mode: 0o755 }];
  return { tag: TAG, archive: await buildImage({ tag: TAG, files, entrypoint: ["/load"] }) };
}

/** Starts `count` idle containers of that image, so many at a time. */
export async function startIdle(rest: Rest, image: string, count: number, atOnce: number): Promise<void> {
  let left = count;
  const startNext = async () => {
    while (left-- > 0) {
      const body = { Image: image, Cmd: ["serve", "8080"] };
      const { Id } = await rest.post<{ Id: string }>("/containers/create", body);
      await rest.post(`/containers/${Id}/start`);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, startNext));
}
