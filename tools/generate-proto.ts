// Generates shared/src/gen from proto/. Setup runs it, so it must not import anything that imports generated code.
import { join } from "node:path";
import { generateProto } from "./src/proto/generate.ts";
import { REQUIRED } from "./src/proto/required.ts";
import { root } from "./src/root.ts";

generateProto(join(root, "proto"), join(root, "shared/src/gen"), REQUIRED);
