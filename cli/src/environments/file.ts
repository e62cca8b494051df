// Finds and parses creel.yaml, which defines a project's environments and previews.

import { existsSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { MAX_PREVIEW_NAME, PREVIEW_PREFIX, PREVIEW_PREFIX_RULE } from "@creel/shared/api/previews";
import { durationInNanos } from "@creel/shared/duration";
import { ENV_NAME } from "@creel/shared/env-placeholders";
import { invalid } from "@creel/shared/errors";
import { hostName } from "@creel/shared/policy";
import { STACK_NAME } from "@creel/shared/stack";
import { decodeText, textOf } from "@creel/shared/text";
import { didYouMean, Problems } from "../compose/problems.ts";
import {
  bool,
  checked,
  dictOf,
  keyValueMap,
  object,
  oneOrList,
  type Reader,
  Scope,
  scalarText,
} from "../compose/read/schema.ts";
import { withoutYamlComments } from "../compose/yaml/comments.ts";
import { parseYaml } from "../compose/yaml/parse.ts";
import { COMPOSE_FILES, ENVIRONMENTS_FILE, MISNAMED_ENVIRONMENTS_FILE } from "../project-files.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import { PUBLISH_ENTRY } from "./ports.ts";
import { hostOf, previewLabel } from "./preview-names.ts";

/** The `-e` name that selects the values shared by all previews. */
export const ALL_PREVIEWS = "previews";
/** The comment with which `creel init` begins the file. */
export const INIT_HEADING =
  "Deployment environments: creel up -e NAME. Do not put secrets here: see creel env set.";
const NAME = /^[a-zA-Z0-9][\w.-]*$/;

const DEFAULT_IDLE = "15m";

type PreviewTemplate = StackEnvironment & Required<Pick<StackEnvironment, "sharedValuesStack" | "preview">>;

/** The environments of one project, by name. */
export class Environments extends Map<string, StackEnvironment> {
  /** The template for previews: `stack` is their name prefix, and `preview.label` is empty. */
  previews: PreviewTemplate | undefined;
}

/** The keys of an environment. */
export interface Entry {
  context?: string;
  stack: string;
  files: string[];
  env_files?: string[];
  profiles?: string[];
  variables?: Record<string, string>;
  shell_variables?: string[];
  shared?: string[];
  publish?: string[];
  build?: boolean;
  irrelevant_build_args?: string[];
  registry_auth?: boolean;
}

/** The keys of `previews`. */
export interface PreviewsEntry extends Entry {
  host: string;
  expires?: string;
  idle?: string;
  copy_from?: string;
}

const path: Reader<string> = (node, scope) => {
  const given = scalarText(node, scope);
  return given === undefined ? undefined : scope.resolve(given);
};

const ENTRY_KEYS = {
  context: scalarText,
  stack: checked(scalarText, (name) =>
    STACK_NAME.test(name) ? undefined : "must be at most 63 letters, digits, dots, dashes and underscores",
  ),
  files: oneOrList(path),
  env_files: oneOrList(path),
  profiles: oneOrList(scalarText),
  variables: keyValueMap(""),
  shell_variables: oneOrList(
    checked(scalarText, (name) => (ENV_NAME.test(name) ? undefined : "must be the name of a variable")),
  ),
  shared: oneOrList(scalarText),
  publish: oneOrList(
    checked(scalarText, (entry) =>
      PUBLISH_ENTRY.test(entry)
        ? undefined
        : "must be a service, or a service and its container port, such as web:8000",
    ),
  ),
  build: bool,
  irrelevant_build_args: oneOrList(scalarText),
  registry_auth: bool,
};

const durationProblem = (text: string): string | undefined =>
  (durationInNanos(text) ?? 0) >= 1e9 ? undefined : "must be a duration of at least 1s, such as 30m or 7d";

const readPreviews = object<PreviewsEntry>(
  {
    ...ENTRY_KEYS,
    stack: checked(scalarText, (name) =>
      PREVIEW_PREFIX.test(name) ? undefined : `must be ${PREVIEW_PREFIX_RULE}`,
    ),
    host: checked(scalarText, (template) =>
      template.includes("{name}") && !template.includes("*") && hostName(hostOf(template, "name"))
        ? undefined
        : 'must be a hostname containing {name}, such as "{name}.preview.example"',
    ),
    expires: checked(scalarText, durationProblem),
    idle: checked(scalarText, (text) => (text === "never" ? undefined : durationProblem(text))),
    copy_from: scalarText,
  },
  { required: ["stack", "files", "host"] },
);
const readFile = object<{ environments?: Record<string, Entry>; previews?: PreviewsEntry }>({
  environments: dictOf(object<Entry>(ENTRY_KEYS, { required: ["stack", "files"] })),
  previews: readPreviews,
});

/** Parses a creel.yaml in `folder`. Throws one error with all problems. `displayName` is the file name in messages. */
export function parseEnvironments(
  text: string,
  folder: string,
  displayName = ENVIRONMENTS_FILE,
): Environments {
  const problems = new Problems();
  const scope = new Scope(problems, { folder, home: process.env.HOME });
  const root = parseYaml(displayName, text, problems);
  const { environments = {}, previews } = (root && readFile(root, scope)) ?? {};
  problems.throwIfAny();
  const fail = (key: string, message: string) => problems.add(scope.positions.get(key), key, message);
  const project = projectName([...Object.values(environments), ...(previews ? [previews] : [])]);
  const read = (key: string, name: string, entry: Entry): StackEnvironment => {
    const { context, stack, files, env_files = [], profiles = [], variables = {} } = entry;
    if (files.length === 0) fail(key, "files is empty");
    // An empty context would deploy to whichever cluster is selected.
    if (!context && scope.positions.has(`${key}.context`))
      fail(`${key}.context`, "is empty: add an entry, or remove the key");
    const shared = (entry.shared ?? []).map((each) => (/^[./]/.test(each) ? resolve(folder, each) : each));
    // A key without entries must not publish every port.
    const publish = entry.publish ?? (scope.positions.has(`${key}.publish`) ? [] : undefined);
    const shellVariables =
      entry.shell_variables ?? (scope.positions.has(`${key}.shell_variables`) ? [] : undefined);
    return {
      ...{ name, context, stack, files, envFiles: env_files, profiles, variables, shared, project },
      ...(publish && { publish }),
      ...(shellVariables && { shellVariables }),
      ...(entry.build && { alwaysBuilds: true }),
      ...(entry.irrelevant_build_args && { irrelevantBuildArgs: entry.irrelevant_build_args }),
      ...(entry.registry_auth && { sendsLogin: true }),
      ...(text.includes(INIT_HEADING) && { isFromInit: true }),
    };
  };
  const found = new Environments();
  for (const [name, entry] of Object.entries(environments)) {
    const key = `environments.${name}`;
    if (!NAME.test(name)) fail(key, "a name can contain only letters, digits, dots, dashes and underscores");
    const duplicate = [...found.values()].find(
      (other) => other.stack === entry.stack && mayShareCluster(other, entry),
    );
    if (duplicate)
      fail(key, `${duplicate.name} also uses the stack ${entry.stack}: give each its own stack or context`);
    if (previews && name === ALL_PREVIEWS) fail(key, "this name is reserved for previews: choose another");
    if (previews && entry.stack.startsWith(`${previews.stack}-`) && mayShareCluster(previews, entry))
      fail(
        key,
        `stack names starting with ${previews.stack}- are reserved for previews: use another preview prefix, such as ${project}-preview`,
      );
    found.set(name, read(key, name, entry));
  }
  if (previews) {
    const { stack: prefix, host, expires, idle = DEFAULT_IDLE, copy_from } = previews;
    const source = found.get(copy_from ?? "");
    if (copy_from !== undefined && !source)
      fail("previews.copy_from", `there is no environment ${copy_from}`);
    found.previews = {
      ...read("previews", ALL_PREVIEWS, previews),
      // No preview can have this name, yet a deployer's `PREFIX-*` pattern matches it.
      sharedValuesStack: `${prefix}-`,
      preview: {
        prefix,
        label: "",
        hostTemplate: host,
        lifetime: expires === undefined ? undefined : durationInNanos(expires),
        idle: idle === "never" ? undefined : idle,
        copyFrom: source?.stack,
      },
    };
  }
  problems.throwIfAny();
  return found;
}

export function mayShareCluster(
  a: { context?: string | undefined },
  b: { context?: string | undefined },
): boolean {
  return !a.context || !b.context || a.context === b.context;
}

/** The common word prefix of all stack names, or else the first name. The directory name would differ between checkouts. */
function projectName(entries: Entry[]): string {
  const [first = [], ...others] = entries.map(({ stack }) => stack.split(/(?=[_.-])/));
  const end = first.findIndex((word, i) => others.some((words) => words[i] !== word));
  return first.slice(0, end > 0 ? end : undefined).join("");
}

/** The environments of the project that a folder belongs to; undefined if it has none. */
export function findEnvironments(start: string): Environments | undefined {
  let composeFolder: string | undefined;
  for (let folder = resolve(start); ; folder = dirname(folder)) {
    const found = environmentsIn(folder);
    if (found) {
      // A compose file in a subdirectory is a separate project, unless an environment has files there.
      const files = [...found.values(), found.previews].flatMap((each) => each?.files ?? []);
      const isOwn = !composeFolder || files.some((file) => dirname(file) === composeFolder);
      return isOwn && files.length > 0 ? found : undefined;
    }
    if (COMPOSE_FILES.some((name) => existsSync(join(folder, name)))) composeFolder ??= folder;
    if (dirname(folder) === folder) return undefined;
  }
}

function environmentsIn(folder: string): Environments | undefined {
  const [file, misnamed] = [join(folder, ENVIRONMENTS_FILE), join(folder, MISNAMED_ENVIRONMENTS_FILE)];
  if (!existsSync(file)) {
    if (existsSync(misnamed) && hasEnvironments(decodeText(readFileSync(misnamed))))
      throw invalid(`${misnamed} is ignored: rename it to ${ENVIRONMENTS_FILE}`);
    return undefined;
  }
  const name = relative(process.cwd(), file);
  const text = textOf(readFileSync(file), name, withoutYamlComments);
  return hasEnvironments(text) ? parseEnvironments(text, folder, name) : undefined;
}

/** Distinguishes an environments file from other files named creel.yaml, even if its top-level key is misspelt or missing. */
function hasEnvironments(text: string): boolean {
  if (/^["']?(environments|previews)["']? *:/m.test(text)) return true;
  return !/^["']?services["']? *:/m.test(text) && /\bstack *:/.test(text) && /\bfiles *:/.test(text);
}

/** The environment of this name in the project that a folder belongs to. */
export function environmentNamed(name: string, folder: string): StackEnvironment {
  const all = findEnvironments(folder);
  if (name === ALL_PREVIEWS && all?.previews)
    throw invalid("select a preview with --preview NAME: only creel env accepts -e previews");
  if (!all?.size)
    throw invalid(
      `there is no environment ${name}: this project has no ${ENVIRONMENTS_FILE} with an environments section`,
    );
  const found = all.get(name);
  if (found) return found;
  throw invalid(
    `${ENVIRONMENTS_FILE} has no environment ${name}; ${didYouMean(name, all.keys()) || `available: ${[...all.keys()].join(", ")}`}`,
  );
}

function previewsIn(folder: string): PreviewTemplate {
  const previews = findEnvironments(folder)?.previews;
  if (previews) return previews;
  throw invalid(`previews are not configured: add a previews section to ${ENVIRONMENTS_FILE}`);
}

/** A pseudo-environment that holds the values shared by all previews; undefined if the project has no previews. */
export function allPreviews(folder: string): StackEnvironment | undefined {
  const previews = findEnvironments(folder)?.previews;
  if (!previews) return undefined;
  const { preview: _, sharedValuesStack: stack, ...rest } = previews;
  return { ...rest, stack };
}

/** The preview of this name, which may be any text, in the project that a folder belongs to. */
export function previewNamed(name: string, folder: string): StackEnvironment {
  if (name === "" || name.length > MAX_PREVIEW_NAME || /\p{Cc}/u.test(name))
    throw invalid(
      `--preview requires a name, such as a branch name: one line of at most ${MAX_PREVIEW_NAME} characters`,
    );
  const previews = previewsIn(folder);
  const { prefix, hostTemplate } = previews.preview;
  const label = previewLabel(prefix, name);
  const expandPlaceholders = (text: string) =>
    text.replaceAll("{host}", hostOf(hostTemplate, label)).replaceAll("{name}", label);
  return {
    ...previews,
    name,
    stack: `${prefix}-${label}`,
    variables: Object.fromEntries(
      Object.entries(previews.variables).map(([key, text]) => [key, expandPlaceholders(text)]),
    ),
    preview: { ...previews.preview, label },
  };
}
