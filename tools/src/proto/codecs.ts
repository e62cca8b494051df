import { createRequire } from "node:module";
import { buf } from "./buf.ts";

const TS_PROTO = createRequire(import.meta.url).resolve("ts-proto/protoc-gen-ts_proto");

const OPTIONS = [
  "outputServices=grpc-js",
  "outputJsonMethods=false",
  "esModuleInterop=true",
  "env=node",
  "oneof=unions-value",
  "forceLong=number",
  "enumsAsLiterals=true",
  "importSuffix=.ts",
  "useOptionals=none",
  "useExactTypes=false",
  "useJsTypeOverride=true",
];

/** Runs ts-proto on the .proto files in `folder`. There is no buf.gen.yaml, because the path of Node differs between systems. */
export function writeCodecs(folder: string, output: string): void {
  const plugins = [{ local: [process.execPath, TS_PROTO], out: output, opt: OPTIONS, strategy: "all" }];
  buf(folder, ["generate", "--timeout=0", "--template", JSON.stringify({ version: "v2", plugins })]);
}
