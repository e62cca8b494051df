// Generates the .dockerignore files of `creel init`, which keep local secrets and the git history out of images.
import { existsSync } from "node:fs";
import { join, posix, resolve } from "node:path";
import { IgnorePatterns } from "@creel/shared/text";
import type { ProjectFiles } from "./project.ts";

const PATTERNS = [".git", "**/.env", "**/.env.*", "!**/.env.example"];

/** The text for each build context in the project that has no ignore file, by the file's path. */
export function dockerignoreFiles(project: ProjectFiles): Map<string, string> {
  const { services, secrets } = project.stack.model;
  const contexts = Object.values(services).flatMap(({ build }) => {
    const context = resolve(project.folder, build?.context ?? ".");
    const hasOwn = [".dockerignore", `${build?.dockerfile ?? "Dockerfile"}.dockerignore`].some((name) =>
      existsSync(resolve(context, name)),
    );
    return build && existsSync(context) && !hasOwn ? project.pathOf(context) : [];
  });
  const localFiles = [
    ...Object.values(services).flatMap(({ env_file = [] }) => env_file.map(({ path }) => path)),
    ...Object.values(secrets).flatMap(({ file }) => file ?? []),
  ]
    .filter(project.isLocal)
    .map((path) => project.pathOf(path));
  const ignore = new IgnorePatterns(PATTERNS);
  const textFor = (context: string): string => {
    const within = (paths: Iterable<string>): string[] =>
      [...new Set(paths)].map((path) => posix.relative(context, path)).filter((path) => !isOutside(path));
    const lines = [
      "# Files that builds do not get. A line with ! makes an exception.",
      ...PATTERNS,
      ...within(localFiles)
        .filter((path) => !ignore.excludes(path))
        .map(literal),
      // Frameworks such as Symfony and Vite read committed env files.
      ...within(project.tracked)
        .filter((path) => ignore.excludes(path))
        .map((path) => `!${literal(path)}`),
    ];
    return `${lines.join("\n")}\n`;
  };
  return new Map(
    contexts.filter((path) => !isOutside(path)).map((path) => [join(path, ".dockerignore"), textFor(path)]),
  );
}

const isOutside = (path: string): boolean => /^\.\.(\/|$)/.test(path);

const literal = (path: string): string => path.replace(/[[*?\\]|^[!#]/g, "\\$&");
