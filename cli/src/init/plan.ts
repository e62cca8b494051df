// Plans the files and messages of `creel init`, without writing anything.
import { lstatSync } from "node:fs";
import { join, relative } from "node:path";
import { invalid } from "@creel/shared/errors";
import {
  ALL_PREVIEWS,
  type Environments,
  findEnvironments,
  parseEnvironments,
} from "../environments/file.ts";
import { isListed, portEntries, unmatchedEntries } from "../environments/ports.ts";
import { ENVIRONMENTS_FILE } from "../project-files.ts";
import { additionsFor } from "./additions.ts";
import { type Answers, type InitOptions, type Prompter, promptForEnvironments } from "./answers.ts";
import { promptForWorkflow } from "./ci.ts";
import { checkEquivalent } from "./compare.ts";
import { dockerignoreFiles } from "./dockerignore.ts";
import {
  type EnvironmentSources,
  environmentsText,
  exclusiveResources,
  shellVariablesOf,
  variablesToSet,
} from "./environments.ts";
import { stagingCopyOf } from "./production-settings.ts";
import { ProjectFiles } from "./project.ts";

/** Paths are relative to the project directory. */
export interface InitPlan {
  /** The texts of the new files. */
  files: Map<string, string>;
  /** The files that would have been written, but exist. */
  kept: string[];
  notes: string[];
  /** The remaining manual steps. */
  steps: string[];
}

/** Whether a path exists, counting dangling symlinks. */
const isTaken = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false }) !== undefined;

/** Prompts the user and plans the files. `selected` is the current context, unless that is the default. */
export async function planInit(
  folder: string,
  o: InitOptions,
  selected: string | undefined,
  prompter: Prompter,
): Promise<InitPlan> {
  const plan: InitPlan = { files: new Map(), kept: [], notes: [], steps: [] };
  const environments = isTaken(join(folder, ENVIRONMENTS_FILE))
    ? keepEnvironments(plan, folder, o)
    : await planEnvironments(plan, new ProjectFiles(folder, o.file), o, selected, prompter);
  const workflow = await promptForWorkflow(folder, environments, plan.files, o, prompter);
  if (workflow && isTaken(workflow.path)) plan.kept.push(relative(folder, workflow.path));
  else if (workflow) plan.files.set(relative(folder, workflow.path), workflow.text);
  plan.notes.push(...(workflow?.notes ?? []));
  plan.steps.push(...(workflow?.steps ?? []));
  return plan;
}

function keepEnvironments(
  plan: InitPlan,
  folder: string,
  { ci: _ci, branch: _branch, ...others }: InitOptions,
): Environments {
  const found = findEnvironments(folder);
  if (!found)
    throw invalid(`${ENVIRONMENTS_FILE} exists, but has no environments: add them, or rename the file`);
  plan.kept.push(ENVIRONMENTS_FILE);
  if (Object.keys(others).length > 0)
    plan.notes.push(`Only --ci and --branch apply: for other settings, edit ${ENVIRONMENTS_FILE}.`);
  return found;
}

async function planEnvironments(
  plan: InitPlan,
  project: ProjectFiles,
  o: InitOptions,
  selected: string | undefined,
  prompter: Prompter,
): Promise<Environments> {
  const answers = await promptForEnvironments(project, o, selected, prompter);
  const hasStagingOrPreviews = (answers.stagingHostname ?? answers.previewDomain) !== undefined;
  const production = withOverrideFile(plan, project, project.production, answers, true);
  const staging = hasStagingOrPreviews
    ? withOverrideFile(plan, project, stagingFiles(plan, project), answers, false)
    : production;
  const text = environmentsText(answers, production, staging);
  const environments = parseEnvironments(text, project.folder);
  for (const [path, created] of project.created) plan.files.set(path, created);
  plan.files.set(ENVIRONMENTS_FILE, text);
  for (const [path, patterns] of dockerignoreFiles(project)) plan.files.set(path, patterns);

  const closed = portEntries(project.stack.model, (port, key) => !isListed(answers.publish, port, key));
  if (answers.publish.length > 0) plan.notes.push(`Production publishes ${answers.publish.join(", ")}.`);
  if (closed.length > 0)
    plan.notes.push(
      `Production does not publish ${closed.join(", ")}. Services still reach each other. To open a port, add it to publish in ${ENVIRONMENTS_FILE}.`,
    );
  if (project.profiles.length > 0)
    plan.notes.push(`The environments use the profiles in COMPOSE_PROFILES: ${project.profiles.join(", ")}.`);
  const needed = [...environments.keys(), ...(environments.previews ? [ALL_PREVIEWS] : [])].map((name) => ({
    name,
    ...variablesToSet(project, name === "production" ? production : staging),
  }));
  const open = [...new Set(needed.flatMap((each) => each.open))];
  if (open.length > 0)
    plan.steps.push(
      `Add ${open.join(", ")} under variables in ${ENVIRONMENTS_FILE}: environments do not read .env.`,
    );
  for (const [list, group] of Map.groupBy(needed, ({ kept }) => kept.join(", ")))
    if (list !== "")
      plan.steps.push(
        [
          `Store the values of ${list} in the cluster, individually or with --from-file:`,
          ...group.map(({ name, kept }) => `    creel env set -e ${name} ${kept[0]}`),
        ].join("\n"),
      );
  if (hasStagingOrPreviews && project.productionOnly)
    plan.steps.push(
      `Check that ${staging.files[1]}, a copy of ${project.productionOnly} for staging and previews, has no production password or server.`,
    );
  else if (hasStagingOrPreviews && o.file)
    plan.steps.push(
      `Staging and previews also read ${o.file.join(", ")}: check that they get no production password or server from there.`,
    );
  const isLikeProduction = project.staging.join() === project.production.join();
  const exclusive = isLikeProduction && answers.stagingHostname ? exclusiveResources(project, staging) : [];
  if (exclusive.length > 0)
    plan.steps.push(
      `Staging and production both use ${exclusive.join(", ")}: on the same cluster, each needs its own.`,
    );
  const hosts = [
    answers.hostname,
    answers.stagingHostname,
    answers.previewDomain && `*.${answers.previewDomain}`,
  ];
  if (answers.hostname)
    plan.steps.push(`Point the DNS records for ${hosts.filter(Boolean).join(", ")} at the nodes.`);
  plan.steps.push(`Deploy:\n    creel up -e ${environments.has("staging") ? "staging" : "production"}`);
  return environments;
}

/** The compose files of staging and previews. They get a copy of production's override file, unless they have their own. */
function stagingFiles(plan: InitPlan, project: ProjectFiles): string[] {
  const { productionOnly, staging } = project;
  if (!productionOnly) return staging;
  const path = productionOnly.replace(/\.prod(uction)?\./, ".staging.");
  const { text, notes } = stagingCopyOf(project, productionOnly);
  project.created.set(path, text);
  plan.notes.push(...notes);
  return staging.map((each) => (each === productionOnly ? path : each));
}

/** Adds an override file to `files` if they need one, under the first unused name. */
function withOverrideFile(
  plan: InitPlan,
  project: ProjectFiles,
  files: string[],
  answers: Answers,
  isProduction: boolean,
): EnvironmentSources {
  const { text, hostVariable, notes, values } = additionsFor(project, files, answers, isProduction);
  const unmatched = unmatchedEntries(project.load(files, { namesOnly: true }).model, answers.publish);
  const publish = answers.publish.filter((entry) => !unmatched.includes(entry));
  const sources: EnvironmentSources = {
    files,
    hostVariable,
    values,
    publish,
    profiles: project.profiles,
    shellVariables: [],
  };
  if (text !== undefined) {
    const name = isProduction ? "compose.creel" : "compose.creel-staging";
    let path = `${name}.yaml`;
    for (let n = 2; isTaken(join(project.folder, path)); n++) path = `${name}-${n}.yaml`;
    project.created.set(path, text);
    sources.files = [...files, path];
  }
  sources.shellVariables = shellVariablesOf(project, sources.files, hostVariable, isProduction);
  plan.notes = [...new Set([...plan.notes, ...notes, ...checkEquivalent(project, files, sources, answers)])];
  return sources;
}
