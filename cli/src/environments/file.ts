// A project's environments, as its creel.yaml has them.
import { existsSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { invalid } from "@creel/shared/errors";
import { STACK_NAME } from "@creel/shared/stack";
import { readText } from "@creel/shared/text";
import { COMPOSE_FILES } from "../compose/find-files.ts";
import { didYouMean, Problems } from "../compose/problems.ts";
import {
  checked,
  dictOf,
  keyValueMap,
  object,
  oneOrList,
  type Reader,
  Scope,
  scalarText,
} from "../compose/read/schema.ts";
import { parseYaml } from "../compose/yaml/parse.ts";
import type { StackEnvironment } from "../stack-environment.ts";

/** The name of the file. */
export const ENVIRONMENTS_FILE = "creel.yaml";
const NAME = /^[a-zA-Z0-9][\w.-]*$/;

/** The environments of one project, by name. */
export type Environments = Map<string, StackEnvironment>;

interface Entry {
  context?: string;
  stack: string;
  files: string[];
  env_files?: string[];
  profiles?: string[];
  variables?: Record<string, string>;
}

const path: Reader<string> = (node, scope) => {
  const given = scalarText(node, scope);
  return given === undefined ? undefined : scope.resolve(given);
};

const entry = object<Entry>(
  {
    context: scalarText,
    stack: checked(scalarText, (name) =>
      STACK_NAME.test(name) ? undefined : "must be letters, digits, dots, dashes and underscores, at most 63",
    ),
    files: oneOrList(path),
    env_files: oneOrList(path),
    profiles: oneOrList(scalarText),
    variables: keyValueMap(""),
  },
  { required: ["stack", "files"] },
);
const readFile = object<{ environments: Record<string, Entry> }>(
  { environments: dictOf(entry) },
  { required: ["environments"] },
);

/** Reads the text of a creel.yaml in `folder`. Throws one error with all problems. `shown`: the file's name in them. */
export function parseEnvironments(text: string, folder: string, shown = ENVIRONMENTS_FILE): Environments {
  const problems = new Problems();
  const scope = new Scope(problems, { folder, home: process.env.HOME });
  const root = parseYaml(shown, text, problems);
  const entries = Object.entries((root && readFile(root, scope))?.environments ?? {});
  problems.throwIfAny();
  const found: Environments = new Map();
  for (const [name, { context, stack, files, env_files = [], profiles = [], variables = {} }] of entries) {
    const key = `environments.${name}`;
    const fail = (message: string) => problems.add(scope.positions.get(key), key, message);
    if (!NAME.test(name)) fail("a name has letters, digits, dots, dashes and underscores");
    if (files.length === 0) fail("files is empty");
    const twin = [...found.values()].find(
      (other) => other.stack === stack && (!context || !other.context || other.context === context),
    );
    if (twin) fail(`${twin.name} is the stack ${stack} too: give each its own stack or context`);
    found.set(name, { name, context, stack, files, envFiles: env_files, profiles, variables });
  }
  problems.throwIfAny();
  return found;
}

/** The environments of the project that a folder belongs to; undefined if it has none. */
export function findEnvironments(start: string): Environments | undefined {
  let composeFolder: string | undefined;
  for (let folder = resolve(start); ; folder = dirname(folder)) {
    const found = environmentsIn(folder);
    if (found) {
      // a compose file further down is a project of its own, unless an environment has files there
      const files = [...found.values()].flatMap((each) => each.files);
      const isOwn = !composeFolder || files.some((file) => dirname(file) === composeFolder);
      return isOwn && found.size > 0 ? found : undefined;
    }
    if (COMPOSE_FILES.some((name) => existsSync(join(folder, name)))) composeFolder ??= folder;
    if (dirname(folder) === folder) return undefined;
  }
}

function environmentsIn(folder: string): Environments | undefined {
  const file = join(folder, ENVIRONMENTS_FILE);
  if (!existsSync(file)) return undefined;
  const found = readText(readFileSync(file));
  if (!("text" in found)) throw invalid(`${file}: ${found.problem.message}`);
  // a compose file, or another program's, may have this name too
  if (!/^environments *:/m.test(found.text)) return undefined;
  return parseEnvironments(found.text, folder, relative(process.cwd(), file));
}

/** The environment of this name in the project that a folder belongs to. */
export function environmentNamed(name: string, folder: string): StackEnvironment {
  const all = findEnvironments(folder);
  if (!all)
    throw invalid(
      `there is no environment ${name}: this project has no ${ENVIRONMENTS_FILE} with the key environments`,
    );
  const found = all.get(name);
  if (found) return found;
  throw invalid(
    `${ENVIRONMENTS_FILE} has no environment ${name}; ${didYouMean(name, all.keys()) || `it has ${[...all.keys()].join(", ")}`}`,
  );
}
