export {
  type Loop,
  type LoopContext,
  type LoopResult,
  loopContext,
  type NamedLoop,
  runLoops,
} from "./loop.ts";
