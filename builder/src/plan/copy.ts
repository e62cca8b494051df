import { posix } from "node:path";
import type { CopyInstruction } from "../parse/types.ts";
import { type GitSource, parseGitSource } from "./git-source.ts";
import { copyTarget, withinSource } from "./paths.ts";
import { upperCaseName } from "./run.ts";
import type { StageState } from "./stage-state.ts";
import type { CopyTarget, FileOrigin, FilesAction, FilesStep } from "./types.ts";

/** Plans `COPY` or `ADD`, and records its history entry. */
export function planCopy(state: StageState, instruction: CopyInstruction, trigger: boolean): FilesStep {
  const { lines, name } = instruction;
  const expand = (word: string) => state.expand(word, instruction);
  const owner = expand(instruction.chown);
  const mode = expand(instruction.chmod);
  const checksum = expand(instruction.checksum);
  const sources = instruction.sources.map(expand);
  const target = expand(instruction.target);
  checkMode(state, mode, instruction);
  // with --chmod, BuildKit copies onto the previous layers, and Dockerfiles rely on their links and modes
  const link = instruction.link && mode === "";
  if (link && owner !== "" && !/^\d+(:\d+)?$/.test(owner)) {
    throw state.scope.error(
      `--chown=${owner}: user and group names can't be resolved when used with --link, use numeric uid[:gid] instead`,
      lines,
    );
  }
  const to = { target: copyTarget(state.image.config.WorkingDir || "/", target), owner, mode };
  const actions = state.scope.attempt(lines, () => [
    ...sourceActions(state, instruction, sources, checksum, to),
    ...inlineActions(state, instruction, to),
  ]);
  const step: FilesStep = {
    kind: "files",
    name: state.nextName(displayText(state, instruction), trigger),
    lines,
    noCache: state.selected.noCache,
    actions,
    link,
  };
  const flags = [
    instruction.parents ? " --parents" : "",
    owner && ` --chown=${owner}`,
    mode && ` --chmod=${mode}`,
  ];
  const documents = instruction.heredocs.map((document) => `<<${document.name}`);
  // the classic builder's clients expect the history to omit URLs, which may contain tokens
  const shown = sources.map((source) =>
    state.scope.options.classic && isDownload(source) ? fileNameOf(source) : source,
  );
  state.record(`${name}${flags.join("")} ${[...shown, ...documents, target].join(" ")} # buildkit`, step);
  return step;
}

function sourceActions(
  state: StageState,
  instruction: CopyInstruction,
  sources: string[],
  checksum: string,
  to: CopyTarget,
): FilesAction[] {
  const { name, from, exclude, parents, unpack, lines } = instruction;
  const origin: FileOrigin =
    from === "" ? { kind: "context" } : state.selection.source(from, state.selected, lines);
  const actions: FilesAction[] = [];
  const remote: boolean[] = [];
  for (const source of sources) {
    const git = parseGitSource(source);
    const isUrl = isDownload(source);
    remote.push(isUrl || git !== undefined);
    if (name === "COPY" && git) throw new Error("source can't be a git ref for COPY");
    if (name === "COPY" && isUrl) throw new Error("source can't be a URL for COPY");
    if (git) actions.push(gitAction(git, instruction, checksum, to));
    else if (isUrl)
      actions.push({
        kind: "url",
        url: source,
        fileName: fileNameOf(source),
        checksum,
        unpack: unpack === true,
        ...to,
      });
    else {
      const path = parents ? parentsPath(source) : withinSource(source);
      const last = actions.at(-1);
      if (last?.kind === "copy") last.paths.push(path);
      else {
        const unpackMode =
          unpack === true ? "always" : unpack === undefined && name === "ADD" ? "archives" : "never";
        actions.push({ kind: "copy", origin, paths: [path], exclude, parents, unpack: unpackMode, ...to });
      }
    }
  }
  if (checksum !== "") {
    if (sources.length !== 1) throw new Error("checksum can't be specified for multiple sources");
    if (!remote[0]) throw new Error("checksum requires HTTP(S) or Git sources");
  }
  return actions;
}

/** The path for `--parents`: absolute, with `/./` where the part that is kept begins. */
function parentsPath(source: string): string {
  const pivot = source.indexOf("/./");
  if (pivot < 0) return `/.${withinSource(source)}`;
  const before = withinSource(source.slice(0, pivot));
  return `${before === "/" ? "" : before}/.${withinSource(source.slice(pivot + 3))}`;
}

function gitAction(
  git: GitSource,
  { keepGitDir, exclude }: CopyInstruction,
  checksum: string,
  to: CopyTarget,
): FilesAction {
  if (keepGitDir !== undefined && git.keepGitDir !== undefined && keepGitDir !== git.keepGitDir)
    throw new Error("inconsistent keep-git-dir configuration");
  if (checksum !== "" && git.checksum !== "" && checksum !== git.checksum)
    throw new Error(`checksum mismatch "${checksum}" != "${git.checksum}"`);
  return {
    kind: "git",
    ...git,
    checksum: checksum || git.checksum,
    keepGitDir: git.keepGitDir ?? keepGitDir ?? false,
    exclude,
    ...to,
  };
}

function inlineActions(state: StageState, { heredocs }: CopyInstruction, to: CopyTarget): FilesAction[] {
  return heredocs.map(({ name, content, expand }) => ({
    kind: "inline",
    name,
    content: expand ? state.scope.words.expandText(content, state.lookup) : content,
    ...to,
  }));
}

function isDownload(source: string): boolean {
  return /^https?:\/\//.test(source) && !parseGitSource(source);
}

/** The name of a downloaded file. */
function fileNameOf(url: string): string {
  const name = posix.basename(URL.parse(url)?.pathname ?? "");
  return name === "" ? "__unnamed__" : name;
}

function checkMode(state: StageState, mode: string, { lines }: CopyInstruction): void {
  if (mode === "" || /^0*[0-7]{1,4}$/.test(mode)) return;
  if (/^[ugoa]*([-+=]([rwxXst]*|[ugo]))+(,[ugoa]*([-+=]([rwxXst]*|[ugo]))+)*$/.test(mode)) return;
  throw state.scope.error(
    `invalid chmod parameter: '${mode}'. it should be octal string and between 0 and 07777`,
    lines,
  );
}

/** The instruction for the step's name, with its variables replaced. */
export function displayText(state: StageState, { original }: { original: string }): string {
  try {
    return upperCaseName(state.scope.words.expand(original, state.lookup));
  } catch {
    // only the name is affected; the step reports the error
    return upperCaseName(original);
  }
}
