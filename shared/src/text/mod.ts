export { IgnorePatterns, type IgnoreResult, parseIgnoreFile } from "./ignore-file.ts";
export { nearest } from "./nearest.ts";
export { sizeInBytes } from "./size.ts";
export { isSpace, trim, trimStart } from "./space.ts";
export {
  decodeText,
  findFence,
  invalidAt,
  jsonOf,
  lookalike,
  pemOf,
  readText,
  type TextProblem,
  textOf,
  type WithoutComments,
  withoutCommentLines,
} from "./user-file.ts";
