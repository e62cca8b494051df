import { type Deployer, INSTALL, type Pipeline, PREVIEW_DOWN, PREVIEW_UP, signIn } from "./pipeline.ts";
import { type Tree, yamlOf } from "./yaml.ts";

/** A fork's code must not run with the project's variables. */
const IS_OWN =
  '$CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID';
const PREVIEW = "mr-$CI_MERGE_REQUEST_IID";

/** Jobs for GitLab CI, which can also be included in a pipeline with others. */
export function gitlabWorkflow({ name, branch, folder, deploy, previews }: Pipeline): string {
  const job = (deployers: Deployer[], commands: string[], more: Tree): Tree => ({
    stage: "deploy",
    image: "node:24",
    ...more,
    script: [
      INSTALL,
      ...(folder ? [`cd './${folder.replaceAll("'", "'\\''")}'`] : []),
      ...signIn(deployers),
      ...commands,
    ],
  });
  const environment = `preview/${name}-${PREVIEW}`;
  const ofPreview = { variables: { PREVIEW }, resource_group: environment };
  const tree = {
    [`deploy-${name}`]: job(deploy.deployers, deploy.commands, {
      rules: [{ if: `$CI_COMMIT_BRANCH == "${branch}"` }],
      resource_group: `creel-${name}`,
      environment: "production",
    }),
    ...(previews && {
      [`preview-${name}`]: job(
        [previews],
        [...PREVIEW_UP, 'echo "PREVIEW_ADDRESS=$address" > "$CI_PROJECT_DIR/creel-preview.env"'],
        {
          rules: [{ if: IS_OWN }],
          ...ofPreview,
          environment: { name: environment, url: "$PREVIEW_ADDRESS", on_stop: `remove-preview-${name}` },
          artifacts: { reports: { dotenv: "creel-preview.env" } },
        },
      ),
      [`remove-preview-${name}`]: job([previews], [PREVIEW_DOWN], {
        rules: [{ if: IS_OWN, when: "manual", allow_failure: true }],
        ...ofPreview,
        environment: { name: environment, action: "stop" },
      }),
    }),
  };
  return yamlOf(tree, `Deploys ${branch}${previews ? ", and a preview of each merge request" : ""}.`);
}

/** Where a secret goes. */
export function gitlabPlace(isForPreviews: boolean): string {
  return `a masked variable that is ${isForPreviews ? "not " : ""}protected`;
}
