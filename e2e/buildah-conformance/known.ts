const FORMER = "images are those of BuildKit; the test expects those of docker's former builder";
const IMAGE = "the test takes an image from the internet";

/** Buildah's conformance tests that Creel does not pass, each with the cause. */
export const KNOWN: Record<string, string> = {
  add: "the test downloads files from the internet",
  "chown-volume/old-volumes": FORMER,
  "ci-pipeline-modified": FORMER,
  "copy-multiple-missing-file-with-nomatch-on-glob": FORMER,
  edgecases: FORMER,
  "env-precedence": IMAGE,
  "header-builtin": IMAGE,
  "heredoc-copy": IMAGE,
  "replace-directory-with-symlink": FORMER,
  "replace-directory-with-symlink-subdir": FORMER,
  "replace-symlink-with-directory": FORMER,
  "replace-symlink-with-directory-subdir": FORMER,
  "stage-container-as-source-plus-hardlinks": IMAGE,
  "volumerun/old-volumes": FORMER,
  "workdir-owner": IMAGE,
  workdir_with_trailing_separator: FORMER,
};
