import type { Instruction, TextInstruction } from "../parse/types.ts";
import { displayText, planCopy } from "./copy.ts";
import { DEFAULT_PATH, emptyImage, type Image } from "./image.ts";
import { applyMetadata } from "./metadata.ts";
import { absolute } from "./paths.ts";
import { planRun } from "./run.ts";
import type { Scope } from "./scope.ts";
import type { Selection } from "./select.ts";
import { StageState, splitVariable } from "./stage-state.ts";
import type {
  FilesStep,
  KnownImages,
  PlannedInstruction,
  PlannedStage,
  SelectedStage,
  Step,
} from "./types.ts";

/**
 * Limits the intermediate images. Each costs time and memory in proportion to its history, and is only needed
 * for an id in the classic output.
 */
const MAX_IMAGES = 250;

/**
 * Plans a stage: its steps, and the image after each of them. `planned` has the stages before it, `images`
 * the configurations of external images.
 */
export function planStage(
  scope: Scope,
  selection: Selection,
  selected: SelectedStage,
  planned: ReadonlyMap<number, PlannedStage>,
  images: KnownImages,
): PlannedStage {
  const { base, platform } = selected;
  const parent = base.kind === "stage" ? planned.get(base.index) : undefined;
  const external = base.kind === "external" ? images.get(base.source.key) : undefined;
  const isKnown = base.kind !== "external" || external !== undefined;
  const baseImage = withPath(withoutTriggers(parent?.image ?? external ?? emptyImage(platform)));
  const state = new StageState(scope, selection, selected, baseImage, parent, isKnown);
  const isImage = base.kind === "external" && base.source.kind === "image";
  const baseName = isImage ? state.nextName(`FROM ${base.source.name}`, false) : "";
  if (isImage && external)
    scope.checks.basePlatform(base.source.original, external.platform, platform, selected.stage.from);
  const instructions: PlannedInstruction[] = [];
  const all = selected.replaced ? [] : [...selected.triggers, ...selected.stage.instructions];
  for (const [index, instruction] of all.entries()) {
    const trigger = index < selected.triggers.length;
    const step = planInstruction(state, instruction, trigger);
    const hasImage =
      step || state.image.history.length <= MAX_IMAGES || instruction === selected.stage.instructions.at(-1);
    const image = hasImage ? state.snapshot() : undefined;
    instructions.push({ text: instruction.original, lines: instruction.lines, trigger, step, image });
  }
  const { image, variables, args, knowsVariables } = state;
  return { selected, baseName, baseImage, instructions, image, variables, args, knowsVariables };
}

function planInstruction(state: StageState, instruction: Instruction, trigger: boolean): Step | undefined {
  switch (instruction.name) {
    case "RUN":
      // `RUN []` has nothing to run
      return instruction.command.arguments.length > 0 ? planRun(state, instruction, trigger) : undefined;
    case "COPY":
    case "ADD":
      return planCopy(state, instruction, trigger);
    case "WORKDIR":
      return planWorkdir(state, instruction, trigger);
    default:
      applyMetadata(state, instruction);
      return undefined;
  }
}

/** `WORKDIR` creates the directory, owned by the image's user. */
function planWorkdir(
  state: StageState,
  instruction: TextInstruction,
  trigger: boolean,
): FilesStep | undefined {
  const { lines } = instruction;
  const value = state.expand(instruction.value, instruction);
  const path = absolute(state.image.config.WorkingDir || "/", value);
  // like BuildKit, keeps an absolute path as it was written, such as /app/
  const written = value.startsWith("/") ? value : path;
  state.configure({ WorkingDir: written });
  if (path === "/") {
    state.record(`WORKDIR ${written}`);
    return undefined;
  }
  const step: FilesStep = {
    kind: "files",
    name: state.nextName(displayText(state, instruction), trigger),
    lines,
    noCache: state.selected.noCache,
    actions: [{ kind: "directory", path, owner: state.image.config.User }],
    link: false,
  };
  state.record(`WORKDIR ${written}`, step);
  return step;
}

/** The triggers of a base run in this stage, and are not inherited. */
function withoutTriggers(image: Image): Image {
  return { ...image, config: { ...image.config, OnBuild: [] } };
}

function withPath(image: Image): Image {
  const { Env } = image.config;
  if (Env.some((entry) => splitVariable(entry)[0] === "PATH")) return image;
  return { ...image, config: { ...image.config, Env: [...Env, `PATH=${DEFAULT_PATH}`] } };
}
