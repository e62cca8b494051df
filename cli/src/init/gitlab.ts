import { parseAllDocuments, visit } from "yaml";
import {
  CLIENT_VARIABLE,
  type Deployer,
  INSTALL,
  type Pipeline,
  PREVIEW_DOWN,
  PREVIEW_UP,
  signIn,
} from "./pipeline.ts";
import { inline, type Tree, yamlOf } from "./yaml.ts";

/** A fork's code must not run with the project's variables. */
const IS_TRUSTED_MERGE_REQUEST =
  '$CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID';
const IS_MERGE_REQUEST = /==\s*["']merge_request_event["']\s*$|^\$CI_MERGE_REQUEST_I?ID$/;

/** One pipeline per push. With these rules, jobs that have no rules also run for merge requests, and can block them. */
const PIPELINE_RULES = [
  { if: '$CI_PIPELINE_SOURCE == "merge_request_event"' },
  { if: '$CI_COMMIT_BRANCH && $CI_OPEN_MERGE_REQUESTS && $CI_PIPELINE_SOURCE == "push"', when: "never" },
  { when: "always" },
];

/** Whether a .gitlab-ci.yml starts a pipeline for each merge request. False if uncertain. */
export function hasMergeRequestPipelines(text: string): boolean {
  let found = text.includes("Workflows/MergeRequest-Pipelines");
  for (const document of parseAllDocuments(text))
    visit(document, {
      Map(_, rule) {
        found ||=
          IS_MERGE_REQUEST.test(String(rule.get("if"))) &&
          rule.get("when") !== "never" &&
          !rule.has("changes");
      },
    });
  return found;
}

/**
 * Generates GitLab CI jobs. `existing` is the project's .gitlab-ci.yml, which will include them. The jobs never introduce merge
 * request pipelines there: GitLab would gate merges on those, and they would lack the project's tests.
 */
export function gitlabWorkflow(
  { name, branch, folder, deploy, previews }: Pipeline,
  existing: string | undefined,
): string {
  const isMain = `$CI_COMMIT_BRANCH == "${branch}"`;
  // a branch pipeline no longer knows the number of a closed merge request
  const [hasPreview, PREVIEW] =
    existing === undefined || hasMergeRequestPipelines(existing)
      ? [IS_TRUSTED_MERGE_REQUEST, "mr-$CI_MERGE_REQUEST_IID"]
      : [
          `$CI_COMMIT_BRANCH && $CI_COMMIT_BRANCH != "${branch}" && $CI_OPEN_MERGE_REQUESTS`,
          "$CI_COMMIT_REF_SLUG",
        ];
  const job = (deployers: Deployer[], commands: string[], more: Tree): Tree => ({
    stage: "deploy",
    image: "node:24",
    // Do not inherit the project's before_script, services, cache, or variables such as DOCKER_HOST.
    inherit: { default: inline(["tags"]), variables: inline([CLIENT_VARIABLE, "GIT_SUBMODULE_STRATEGY"]) },
    ...more,
    script: [
      INSTALL,
      ...(folder ? [`cd './${folder.replaceAll("'", "'\\''")}'`] : []),
      ...signIn(deployers),
      ...commands,
    ],
  });
  const environment = `preview/${name}-${PREVIEW}`;
  const previewSettings = { variables: { PREVIEW }, resource_group: environment };
  const tree = {
    workflow: existing === undefined && previews ? { rules: [{ if: isMain }, ...PIPELINE_RULES] } : undefined,
    [`deploy-${name}`]: job(deploy.deployers, deploy.commands, {
      rules: [{ if: isMain }],
      resource_group: `creel-${name}`,
      environment: "production",
    }),
    ...(previews && {
      [`preview-${name}`]: job(
        [previews],
        [...PREVIEW_UP, 'echo "PREVIEW_ADDRESS=$address" > "$CI_PROJECT_DIR/creel-preview.env"'],
        {
          rules: [{ if: hasPreview }],
          ...previewSettings,
          environment: { name: environment, url: "$PREVIEW_ADDRESS", on_stop: `remove-preview-${name}` },
          artifacts: { reports: { dotenv: "creel-preview.env" } },
        },
      ),
      [`remove-preview-${name}`]: job([previews], [PREVIEW_DOWN], {
        rules: [{ if: hasPreview, when: "manual", allow_failure: true }],
        ...previewSettings,
        environment: { name: environment, action: "stop" },
      }),
    }),
  };
  return yamlOf(tree, `Deploys ${branch}${previews ? ", and a preview of each merge request" : ""}.`);
}

/** Describes where the user must store a deployer's secret. */
export function gitlabSecretLocation(isForPreviews: boolean): string {
  return `a masked variable that is ${isForPreviews ? "not " : ""}protected`;
}
