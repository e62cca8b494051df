import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import { installed } from "../../src/clients/clients.ts";
import { distinct } from "../../src/database/programs.ts";
import { debianFiles, script, text } from "./debian.ts";

const PACKAGES = ["git", "openssh-server", "openssh-client", "s6", "curl", "bash"];
const ACCOUNTS = [
  { name: "git", id: 1000, home: "/data/git" },
  { name: "sshd", id: 22, home: "/run/sshd" },
];

// Unlike the official image, this one never checks for updates.
const APP_INI = `[server]
APP_DATA_PATH = /data/gitea
[repository]
ROOT = /data/git/repositories
[database]
PATH = /data/gitea/gitea.db
[log]
ROOT_PATH = /data/gitea/log
[cron.update_checker]
ENABLED = false
`;

// Variables of the form GITEA__section__KEY[__FILE] are written to app.ini, and stay there. Of two values for a key, Gitea takes the last.
const RUN_GITEA = `
ini=/data/gitea/conf/app.ini
mkdir -p /data/gitea/conf /data/gitea/log /data/git/.ssh
[ -f $ini ] || cp /etc/templates/app.ini $ini
for name in $(env | sed -nE 's/^(GITEA__[^=]+)__FILE=.*/\\1/p'); do
  eval "export $name=\\"\\$(cat \\$\${name}__FILE)\\""
  unset "\${name}__FILE"
done
env | sed -nE 's/^GITEA____/GITEA__DEFAULT__/; s/^GITEA__([^=]+)__([^=]+)=/[\\1]\\n\\2 = /p' >> $ini
[ "$(stat -c %U /data/gitea)" = git ] || chown -R git:git /data/git /data/gitea
cd /app/gitea
HOME=/data/git exec gosu git gitea web`;

const RUN_SSHD = `
mkdir -p /data/ssh /run/sshd
key=/data/ssh/ssh_host_ed25519_key
[ -f $key ] || ssh-keygen -q -t ed25519 -N '' -f $key
exec /usr/sbin/sshd -D -e -h $key`;

const WRAPPER = `export GITEA_WORK_DIR=/app/gitea GITEA_CUSTOM=/data/gitea
exec /app/gitea/gitea "$@"`;

/** A stand-in for `gitea/gitea`: s6 runs OpenSSH and conda-forge's Gitea, and exits with code 0 when Gitea ends. Needs micromamba. */
export function giteaImage(version: string): Promise<Buffer> {
  const conda = installed(`gitea-${version}`, (folder) => {
    const options = ["-qy", "--no-deps", "-p", join(folder, "env"), "-c", "conda-forge"];
    execFileSync("micromamba", ["create", ...options, `gitea=${version}`]);
  });
  return buildImage({
    tag: `gitea/gitea:${version}`,
    files: distinct([
      ...debianFiles("bookworm", PACKAGES, ACCOUNTS),
      { path: "app/gitea/", owner: 1000 },
      { path: "app/gitea/gitea", content: readFileSync(join(conda, "env/bin/gitea")), mode: 0o755 },
      text("etc/templates/app.ini", APP_INI),
      text(
        "etc/ssh/sshd_config",
        "AllowUsers git\nAuthenticationMethods publickey\nSetEnv GITEA_CUSTOM=/data/gitea\n",
      ),
      script("usr/local/bin/gitea", WRAPPER),
      script("usr/bin/entrypoint", 'exec "$@"'),
      script("etc/s6/gitea/run", RUN_GITEA),
      script("etc/s6/gitea/finish", "exec s6-svscanctl -t /etc/s6"),
      script("etc/s6/openssh/run", RUN_SSHD),
      { path: "data/" },
    ]),
    entrypoint: ["/usr/bin/entrypoint"],
    cmd: ["/bin/s6-svscan", "/etc/s6"],
    env: ["USER=git", "GITEA_CUSTOM=/data/gitea"],
    volumes: ["/data"],
    exposedPorts: ["22/tcp", "3000/tcp"],
  });
}
