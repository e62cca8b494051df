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

const expression = (text: string): string => `\${{ ${text} }}`;
/** Forks and Dependabot get no secrets. */
const IS_OWN =
  "github.event.pull_request.head.repo.full_name == github.repository && github.actor != 'dependabot[bot]'";

/** A workflow for GitHub Actions. Expressions reach commands only as variables. */
export function githubWorkflow({ name, branch, folder, deploy, previews }: Pipeline): string {
  const steps = (title: string, deployers: Deployer[], commands: string[], isPreview = false): Tree[] => [
    {
      uses: "actions/checkout@v5",
      with: {
        ref: isPreview ? expression("github.event.pull_request.head.sha") : undefined,
        "persist-credentials": false,
      },
    },
    { uses: "actions/setup-node@v5", with: { "node-version": 24, "package-manager-cache": false } },
    {
      name: "Install creel",
      env: { [CLIENT_VARIABLE]: expression(`vars.${CLIENT_VARIABLE}`) },
      run: INSTALL,
    },
    {
      name: title,
      id: "creel",
      "working-directory": folder || undefined,
      env: {
        ...Object.fromEntries(deployers.map(({ secret }) => [secret, expression(`secrets.${secret}`)])),
        PREVIEW: isPreview ? `pr-${expression("github.event.number")}` : undefined,
      },
      run: `${[...signIn(deployers), ...commands].join("\n")}\n`,
    },
  ];
  const job = (condition: string, more: Tree): Tree => ({
    if: condition,
    "runs-on": "ubuntu-latest",
    ...more,
  });
  const tree = {
    name: `Deploy ${name}`,
    on: {
      push: { branches: inline([branch]) },
      pull_request: previews && { types: inline(["opened", "reopened", "synchronize", "closed"]) },
    },
    permissions: { contents: "read" },
    concurrency: `creel-${name}-${expression(previews ? "github.event.number || 'main'" : "github.ref")}`,
    jobs: {
      deploy: job("github.event_name == 'push'", {
        environment: "production",
        steps: steps("Deploy", deploy.deployers, deploy.commands),
      }),
      ...(previews && {
        preview: job(`github.event_name == 'pull_request' && github.event.action != 'closed' && ${IS_OWN}`, {
          environment: { name: "preview", url: expression("steps.creel.outputs.address") },
          steps: steps(
            "Deploy the preview",
            [previews],
            [...PREVIEW_UP, 'echo "address=$address" >> "$GITHUB_OUTPUT"'],
            true,
          ),
        }),
        "remove-preview": job(`github.event.action == 'closed' && ${IS_OWN}`, {
          steps: steps("Remove the preview", [previews], [PREVIEW_DOWN], true),
        }),
      }),
    },
  };
  return yamlOf(tree, `Deploys ${branch}${previews ? ", and a preview of each pull request" : ""}.`);
}

/** Where a secret goes. */
export function githubPlace(isForPreviews: boolean, branch: string): string {
  return isForPreviews
    ? "a secret of the repository"
    : `a secret of GitHub's environment production, which you limit to the branch ${branch}`;
}
