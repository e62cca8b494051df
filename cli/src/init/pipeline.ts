// A provider-independent description of the CI pipeline. Branch names are never interpolated into commands.
import { invalid } from "@creel/shared/errors";
import { checkName } from "../config/contexts.ts";
import type { Environments } from "../environments/file.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import type { ProjectImages } from "./images.ts";

/** A user for CI on one cluster. */
export interface Deployer {
  name: string;
  /** Undefined: the cluster that is selected. */
  context: string | undefined;
  stacks: string[];
  /** The images that it is granted. */
  images?: string[];
  /** The name of the CI secret that holds the user's context file. */
  secret: string;
}

/** The jobs of a workflow. */
export interface Pipeline {
  /** The production stack's name, which distinguishes the projects in one repository. */
  name: string;
  branch: string;
  /** The project's folder within the repository; empty at its root. */
  folder: string;
  /** The keys that force a rebuild for production instead of a promotion from staging. */
  differences: string[];
  deploy: { deployers: Deployer[]; commands: string[] };
  /** Previews have a user of their own, as whoever can push a branch can use it. */
  previews: Deployer | undefined;
}

/** The CI variable with the URL or path of the client package. */
export const CLIENT_VARIABLE = "CREEL_CLIENT";

/**
 * Installs the client. A package of this name in a public registry would be somebody else's. npm 12 needs `--allow-remote` for a URL;
 * the client has no dependencies to which that could also apply.
 */
export const INSTALL = `npm install --global --allow-remote=all "\${${CLIENT_VARIABLE}:?set this variable to the URL or path of creel-client-VERSION.tgz}"`;

/** The main branch goes to staging, if there is one, and then to production. */
export function pipelineOf(
  environments: Environments,
  images: ProjectImages,
  branch: string,
  folder: string,
): Pipeline {
  const [only] = environments.size === 1 ? environments.values() : [];
  const production = environments.get("production") ?? environments.get("prod") ?? only;
  if (!production)
    throw invalid("creel.yaml has no production environment for CI to deploy the main branch to");
  const staging = production.name === "staging" ? undefined : environments.get("staging");
  // the projects of one repository share its secrets
  const suffix = folder && `_${production.stack.toUpperCase().replace(/\W/g, "_")}`;
  const deployer = (
    purpose: string,
    name: string,
    context: string | undefined,
    stacks: string[],
  ): Deployer => {
    if (context !== undefined) checkName(context);
    return { name, context, stacks, secret: `CREEL_${purpose}${suffix}` };
  };
  const deployerFor = (purpose: string, first: StackEnvironment, ...more: StackEnvironment[]): Deployer => ({
    images: [...new Set([first, ...more].flatMap((each) => images.toGrant(each)))].filter(
      (name) => !name.startsWith(`${first.stack}_`),
    ),
    ...deployer(
      purpose,
      `${first.stack}-ci`,
      first.context,
      [first, ...more].map(({ stack }) => stack),
    ),
  });
  const differences = staging ? images.differences(staging, production) : [];
  const source = staging && differences.length === 0 ? "--from staging" : "--build";
  const { previews } = environments;
  return {
    name: production.stack,
    branch,
    folder,
    differences,
    deploy: {
      deployers:
        staging && staging.context !== production.context
          ? [deployerFor("PRODUCTION", production), deployerFor("STAGING", staging)]
          : [deployerFor("PRODUCTION", production, ...(staging ? [staging] : []))],
      commands: [
        ...(staging ? ["creel up -e staging --build --prune --strict"] : []),
        `creel up -e ${production.name} ${source} --prune --strict`,
      ],
    },
    previews:
      previews && deployer("PREVIEWS", `${previews.stack}-ci`, previews.context, [`${previews.stack}-*`]),
  };
}

/**
 * Shell commands that import these deployers' contexts. The keys are stored outside the checkout (the build context) and
 * deleted on exit.
 */
export function signIn(deployers: Deployer[]): string[] {
  return [
    'DOCKER_CONFIG="$(mktemp -d)"',
    "export DOCKER_CONFIG",
    `trap 'rm -rf "$DOCKER_CONFIG"' EXIT`,
    ...deployers.flatMap(({ name, context, secret }) => [
      `test -n "$${secret}" || { echo "the secret ${secret} is not set" >&2; exit 1; }`,
      `printf %s "$${secret}" | base64 -d | gunzip | creel context import ${context ?? name} -`,
      ...(context === undefined ? [`creel context use ${name}`] : []),
    ]),
    // Otherwise a compose file could read the secrets through interpolation.
    `unset ${deployers.map(({ secret }) => secret).join(" ")}`,
  ];
}

/** Deploys the preview that `$PREVIEW` names, and leaves its address in `$address`. */
export const PREVIEW_UP = [
  'creel up --preview="$PREVIEW" --strict --json > "$DOCKER_CONFIG/preview.json"',
  `address="$(node -p 'require(process.argv[1]).Address ?? ""' "$DOCKER_CONFIG/preview.json")"`,
];

/** Removes the preview that `$PREVIEW` names. */
export const PREVIEW_DOWN = 'creel down --preview="$PREVIEW"';

/** The command prefix that selects a context. */
export const creelOn = (context: string | undefined): string =>
  context ? `creel --context ${context}` : "creel";

/** The shell pipeline that creates a deployer and prints the value for its CI secret. */
export function commandsToAdd({ name, context, stacks, images = [] }: Deployer): string {
  const options = stacks
    .map((stack) => `--stack ${stack.includes("*") ? `'${stack}'` : stack}`)
    .concat(images.map((image) => `--image ${image}`))
    .join(" ");
  // GitLab takes only one line of 10,000 characters
  return `${creelOn(context)} user add ${name} --role deployer ${options} --output - | gzip | base64 | tr -d '\\n'`;
}
