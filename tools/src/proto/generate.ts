import {
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { writeCodecs } from "./codecs.ts";
import { readSchema } from "./schema.ts";
import { CODECS, TypedModule } from "./typed-module.ts";

/** Generates TypeScript in `output` from the .proto files in `folder`. If they have an error, `output` stays as it is. */
export function generateProto(folder: string, output: string, required: string[]): void {
  const schema = readSchema(folder, required);
  const files = new Map<string, string>();
  using codecs = mkdtempDisposableSync(join(tmpdir(), "creel-codecs-"));
  writeCodecs(folder, codecs.path);
  for (const path of filesIn(codecs.path))
    files.set(join(output, CODECS, relative(codecs.path, path)), readFileSync(path, "utf8"));
  for (const file of schema.files)
    files.set(join(output, `${file.name}.ts`), new TypedModule(schema, file).text());

  for (const [path, text] of files) writeIfChanged(path, text);
  for (const path of filesIn(output)) if (!files.has(path)) rmSync(path);
}

/** An unchanged file keeps its modification time, which the scripts in bin/ compare with that of the bundles. */
function writeIfChanged(path: string, text: string): void {
  if (existsSync(path) && readFileSync(path, "utf8") === text) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}
