export { decodeText } from "./decode.ts";
export { IgnorePatterns, type IgnoreResult, parseIgnoreFile } from "./ignore-file.ts";
export { nearest } from "./nearest.ts";
export { sizeInBytes } from "./size.ts";
export { isSpace, trim, trimStart } from "./space.ts";
export { jsonOf, lookalike, pemOf, readText, type TextProblem, textOf } from "./user-file.ts";
