import { posix } from "node:path";
import { syntaxError } from "../parse/error.ts";
import { type MountOptions, resolveMount } from "../parse/instructions/mount.ts";
import type { LineRange, RunInstruction } from "../parse/types.ts";
import { absolute, withinSource } from "./paths.ts";
import type { StageState } from "./stage-state.ts";
import type { FileOrigin, StepMountPlan } from "./types.ts";

/** The default file mode of each mount type. */
const MODES = { bind: 0, tmpfs: 0, cache: 0o755, secret: 0o400, ssh: 0o600 };

/** Plans the mounts of a `RUN`. */
export function planMounts(state: StageState, instruction: RunInstruction): StepMountPlan[] {
  const { mounts, lines } = instruction;
  let agents = 0;
  return mounts.map((mount) =>
    state.scope.attempt(lines, () => {
      const options = resolveMount(mount, (word) => state.expand(word, instruction));
      return planMount(state, options, lines, options.type === "ssh" ? agents++ : 0);
    }),
  );
}

function planMount(state: StageState, options: MountOptions, lines: LineRange, agent: number): StepMountPlan {
  const { type, size, required, readOnly, from, uid = 0, gid = 0, mode = MODES[type] } = options;
  let origin: FileOrigin = { kind: "scratch" };
  if (from !== "") origin = state.selection.source(from, state.selected, lines);
  else if (type === "bind") origin = { kind: "context" };
  const mount: StepMountPlan = {
    type,
    target: options.target,
    origin,
    source: withinSource(options.source),
    readOnly,
    id: options.id,
    sharing: type === "cache" ? options.sharing || "shared" : "",
    uid,
    gid,
    mode,
    size,
    required,
    env: "",
  };
  if (type === "secret") return secretMount(mount, options);
  if (type === "ssh") {
    if (options.source !== "") throw syntaxError("ssh does not support source");
    const target = options.target || `/run/buildkit/ssh_agent.${agent}`;
    return { ...mount, id: options.id || "default", target };
  }
  const target = absolute(state.image.config.WorkingDir || "/", options.target);
  if (target === "/") throw syntaxError(`invalid mount target "${options.target}"`);
  if (type !== "cache") return { ...mount, target, id: "" };
  const namespace = state.scope.options.buildArgs.BUILDKIT_CACHE_MOUNT_NS ?? "";
  const name = options.id || posix.normalize(options.target).replace(/(?<=.)\/$/, "");
  return { ...mount, target, id: namespace === "" ? name : `${namespace}/${name}` };
}

function secretMount(mount: StepMountPlan, { source, target, id: given, env }: MountOptions): StepMountPlan {
  const id = source || given || posix.basename(target);
  if (env !== undefined) return { ...mount, id, env: env || id };
  return { ...mount, id, target: target || `/run/secrets/${posix.basename(id)}` };
}
