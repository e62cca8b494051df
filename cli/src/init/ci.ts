// Detects a project's CI provider, and produces its workflow file and setup instructions.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { decodeText } from "@creel/shared/text";
import { VERSION } from "@creel/shared/version";
import { checkoutOf, repositoryOf } from "../compose/paths/git.ts";
import type { Environments } from "../environments/file.ts";
import { answerCheck, answerTo, type InitOptions, type Prompter } from "./answers.ts";
import { GITHUB_NOTES, githubSecretLocation, githubWorkflow } from "./github.ts";
import { gitlabSecretLocation, gitlabWorkflow, hasMergeRequestPipelines } from "./gitlab.ts";
import { ProjectImages } from "./images.ts";
import { CLIENT_VARIABLE, commandsToAdd, creelOn, type Deployer, pipelineOf } from "./pipeline.ts";

const GITLAB_FILE = ".gitlab-ci.yml";

/** A workflow file, and the setup steps for the user. */
export interface Workflow {
  /** Absolute. */
  path: string;
  text: string;
  notes: string[];
  steps: string[];
}

/** Prompts for the CI provider and branch; undefined if no workflow is wanted. `created` holds the planned, unwritten files. */
export async function promptForWorkflow(
  folder: string,
  environments: Environments,
  created: ReadonlyMap<string, string>,
  o: InitOptions,
  prompter: Prompter,
): Promise<Workflow | undefined> {
  const { root = folder, within = "", mainBranch } = checkoutOf(folder) ?? {};
  const has = (path: string) => existsSync(join(root, path));
  const byRemote = /^[^/]*(github|gitlab)/.exec(repositoryOf(folder) ?? "")?.[1];
  const ci = await answerTo(
    {
      option: "--ci",
      text: "CI provider: github, gitlab or none",
      given: o.ci,
      defaultValue: has(GITLAB_FILE) ? "gitlab" : has(".github") ? "github" : byRemote,
      check: answerCheck((name) => name === "github" || name === "gitlab", "github, gitlab or none"),
    },
    prompter,
  );
  if (ci === undefined) return undefined;
  const branch = await answerTo(
    {
      option: "--branch",
      text: "Branch to deploy to production",
      given: o.branch,
      defaultValue: mainBranch ?? "main",
      isRequired: true,
      check: answerCheck((name) => /^\w[\w./-]*$/.test(name), "a branch name of letters, digits and . _ / -"),
    },
    prompter,
  );
  const pipeline = pipelineOf(environments, new ProjectImages(folder, created), branch ?? "", within);
  const secretLocation = ci === "github" ? githubSecretLocation : gitlabSecretLocation;
  const stepFor = (deployer: Deployer): string =>
    `Create a deployer, and store the output as ${deployer.secret}, ${secretLocation(deployer === pipeline.previews, pipeline.branch)}:\n    ${commandsToAdd(deployer)}`;
  const { previews } = environments;
  const steps = [
    ...[...pipeline.deploy.deployers, pipeline.previews ?? []].flat().map(stepFor),
    ...(previews
      ? [
          `Restrict that deployer to previews:\n    ${creelOn(previews.context)} preview settings --reserve ${previews.stack}`,
        ]
      : []),
    `Set the CI variable ${CLIENT_VARIABLE} to the URL of creel-client-${VERSION}.tgz, or to its path in the repository, such as ./ci/creel-client-${VERSION}.tgz.`,
  ];
  const file = within ? `creel-${pipeline.name}.yml` : "creel.yml";
  const notes =
    pipeline.differences.length > 0
      ? [
          `CI rebuilds the images for production, because staging may differ in ${pipeline.differences.join(", ")}.`,
        ]
      : [];
  if (ci === "github")
    return {
      path: join(root, ".github/workflows", file),
      text: githubWorkflow(pipeline),
      notes: [...notes, ...GITHUB_NOTES],
      steps,
    };
  const existing = has(GITLAB_FILE) ? decodeText(readFileSync(join(root, GITLAB_FILE))) : undefined;
  const text = gitlabWorkflow(pipeline, existing);
  if (existing === undefined || existing.includes(`\ndeploy-${pipeline.name}:`))
    return { path: join(root, GITLAB_FILE), text, notes, steps };
  if (previews && !hasMergeRequestPipelines(existing))
    notes.push(
      "Previews run in your branch pipelines, so that your tests still block merges. A merge request gets its preview with the first pipeline after it was opened.",
    );
  const include = `Add the jobs to ${GITLAB_FILE}, which needs the stage deploy after your tests:\n    include: [{local: .gitlab/${file}}]`;
  return { path: join(root, ".gitlab", file), text, notes, steps: [include, ...steps] };
}
