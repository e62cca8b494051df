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
const IS_TRUSTED_PULL_REQUEST =
  "github.event.pull_request.head.repo.full_name == github.repository && github.actor != 'dependabot[bot]'";

/** Caveats that are printed for the user. */
export const GITHUB_NOTES = [
  "CI deploys a commit once the other workflows of its push have passed. Tests that run only for pull requests do not count.",
  "A private repository on GitHub Free has no environment secrets: use repository secrets there. Anyone who can push a branch can then deploy production.",
];

/** `needs` cannot name a job of another workflow, and `workflow_run` fires for each workflow alone, so this polls the API. */
const AWAIT_WORKFLOWS = `node --input-type=module <<'END'
const { GITHUB_API_URL, GITHUB_REPOSITORY, GITHUB_SHA, GITHUB_RUN_ID, BRANCH, IGNORED, TOKEN } = process.env;
const query = new URLSearchParams({ event: "push", branch: BRANCH, head_sha: GITHUB_SHA, per_page: 100 });
const url = GITHUB_API_URL + "/repos/" + GITHUB_REPOSITORY + "/actions/runs?" + query;
for (let seconds = 1; ; seconds = Math.min(2 * seconds, 20)) {
  const response = await fetch(url, { headers: { authorization: "Bearer " + TOKEN } });
  if (!response.ok && response.status < 500) throw new Error("cannot list the workflows: " + response.status);
  const all = response.ok ? (await response.json()).workflow_runs : [];
  const isOwn = (run) => String(run.id) === GITHUB_RUN_ID;
  const others = all.filter((run) => !isOwn(run) && !new RegExp(IGNORED).test(run.path));
  const failed = others.find((run) => ![null, "success", "skipped", "neutral"].includes(run.conclusion));
  if (failed) throw new Error(failed.path + ": " + failed.conclusion);
  if (all.some(isOwn) && others.every((run) => run.status === "completed")) break;
  await new Promise((resolve) => setTimeout(resolve, 1000 * seconds));
}
END
`;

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
      tests: job("github.event_name == 'push'", {
        "timeout-minutes": 120,
        permissions: { actions: "read" },
        steps: [
          {
            name: "Wait for the other workflows of this commit",
            env: { BRANCH: branch, IGNORED: "/creel(-.+)?[.]yml", TOKEN: expression("github.token") },
            run: AWAIT_WORKFLOWS,
          },
        ],
      }),
      deploy: job("github.event_name == 'push'", {
        needs: "tests",
        environment: "production",
        steps: steps("Deploy", deploy.deployers, deploy.commands),
      }),
      ...(previews && {
        preview: job(
          `github.event_name == 'pull_request' && github.event.action != 'closed' && ${IS_TRUSTED_PULL_REQUEST}`,
          {
            environment: { name: "preview", url: expression("steps.creel.outputs.address") },
            steps: steps(
              "Deploy the preview",
              [previews],
              [...PREVIEW_UP, 'echo "address=$address" >> "$GITHUB_OUTPUT"'],
              true,
            ),
          },
        ),
        "remove-preview": job(`github.event.action == 'closed' && ${IS_TRUSTED_PULL_REQUEST}`, {
          steps: steps("Remove the preview", [previews], [PREVIEW_DOWN], true),
        }),
      }),
    },
  };
  return yamlOf(tree, `Deploys ${branch}${previews ? ", and a preview of each pull request" : ""}.`);
}

/** Describes where the user must store a deployer's secret. */
export function githubSecretLocation(isForPreviews: boolean, branch: string): string {
  return isForPreviews
    ? "a repository secret"
    : `a secret of the GitHub environment production, restricted to the branch ${branch}`;
}
