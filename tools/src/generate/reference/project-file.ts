import type { Entry, PreviewsEntry } from "../../../../cli/src/environments/file.ts";
import { meanings, page } from "./markdown.ts";

const ENVIRONMENT: Record<keyof Entry, string> = {
  stack: "the name of the stack; required. For a stack that is already deployed, use its current name",
  files: "its compose files, in the order in which they are merged; required",
  context: "the [context](cli.md#select-a-cluster) of its cluster; by default, the current context",
  variables: "values for `${…}` in the compose files",
  env_files: "env files with more variables, read instead of `.env`",
  profiles: "the profiles whose services run; `--profile` adds more",
  publish:
    "the only `ports` that are published, as `SERVICE:CONTAINER_PORT` or `SERVICE`; `[]` for none. Without the key, all are. Previews publish none",
  build:
    "`true`: services with both `build` and `image` are built every time, unless they have a `pull_policy`",
  irrelevant_build_args:
    "build arguments that may differ in an image that `--from` promotes to this environment",
  registry_auth: "`true`: send your registry login, as `--with-registry-auth` does",
  shell_variables:
    "the only variables that it [reads from your shell](../deploy/environments.md#shell-variables); `[]` for none. Without the key, it reads all",
  shared:
    "the objects that it may [share with other environments](../deploy/environments.md#run-two-environments-on-one-cluster)",
};

const PREVIEWS: Record<"stack" | "variables" | Exclude<keyof PreviewsEntry, keyof Entry>, string> = {
  stack:
    "the prefix of their stack names: with `notes-preview`, `pr-12` is the stack `notes-preview-pr-12`; required",
  host: "the host name, with `{name}` in it; required",
  variables: "`{name}` and `{host}` are replaced with the preview's name and host",
  expires:
    "how long a preview lasts after its last `up`, by default `7d`; `creel up --expires 2h` overrides it",
  idle: "the idle time after which a preview scales to zero, by default `15m`; or `never`",
  copy_from:
    "an environment [whose data it starts with](../deploy/previews.md#seed-a-preview-with-real-data); without it, volumes start empty",
};

/** The keys of creel.yaml. The types keep the tables complete. */
export function projectFilePage(): string {
  return page("Keys of creel.yaml", "tools/src/generate/reference/project-file.ts", [
    "`creel.yaml` is next to your compose file. Paths in it are relative to its directory.",
    "## Environments",
    "Each [environment](../deploy/environments.md) is a name under `environments`, with these keys:",
    meanings(["key", "meaning"], ENVIRONMENT),
    "## Previews",
    "[`previews`](../deploy/previews.md) accepts the keys of an environment, with these differences and additions:",
    meanings(["key", "meaning"], PREVIEWS),
  ]);
}
