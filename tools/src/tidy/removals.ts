import type { Source } from "./files.ts";

/** Tests remove only what they have made. */
const EXEMPT =
  /^(e2e|bench)\/|\/(tests?|examples)\/|\/testing\.rs$|^tools\/(generate\.ts|site\/pages\.mjs)$|\/(remove-tree|removals)\.ts$/;
const REMOVAL = /\bremove_dir_all\b(?!`)|\brm(dir)?(Sync)?\(.*recursive: true/;

/** Checks that nothing uses the languages' own recursive removals: they go on into mounted folders. */
export function checkRemovals(files: Source[]): string[] {
  const advice = "use removeTree of @creel/shared, or in Rust remove_tree or remove_state_dir";
  return files
    .filter(({ path }) => !EXEMPT.test(path))
    .flatMap(({ path, lines }) =>
      lines.flatMap((line, i) =>
        REMOVAL.test(line) ? [`${path}:${i + 1}: removes across mounts: ${advice}`] : [],
      ),
    );
}
