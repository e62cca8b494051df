/** The arguments of a `creel` command, and a text in its output. */
export type Finding = [command: string, text: string];

/** What each release's fixture holds. Nothing here may expire, or need a running container. */
export const CONTENTS: Record<string, Finding[]> = {
  "0.1.0": [
    ["service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Env}} web", "R=2"],
    ["service ls", ":8078->"],
    ["network ls", "app"],
    ["node inspect -f {{.Spec.Labels}} self", "zone:a"],
    ["ps -a", "Exited (3)"],
    ["logs stopped", "line1"],
    ["diff stopped", "A /own"],
    ["inspect stopped", "10.88.0.9"],
    ["image ls", "made"],
    ["volume inspect -f {{.Labels}} vol1", "kept:yes"],
  ],
  "0.2.0": [
    ["service ls", "1/1 completed"],
    ["service inspect db", "134217728"],
    ["service inspect db", "app:1@sha256:"],
    ["network inspect -f {{.Options}} private", "encrypted"],
    ["logs six", "local line"],
    ["image inspect -f {{.RepoDigests}} 127.0.0.1:5000/team/app:1", "team/app@sha256:"],
    ["history --no-trunc built:1", "mkdir /www"],
    ["swarm leave --force", "left"],
    ["cluster restore --advertise-addr 10.99.0.1 0.2.0.backup", ""],
    ["service ls", "shop_front"],
    ["swarm leave --force", "left"],
    ["cluster restore --rehearse --advertise-addr 10.99.0.1 0.2.0.backup", "no outgoing traffic"],
    ["service ls", "shop_front"],
  ],
  "0.3.0": [
    ["route ls", "shop.internal"],
    ["stack history shop", "migrate (image), web (image)"],
    ["volume ls --cluster", "shop_data"],
    ["job ls", "0 3 1 1 *"],
    ["alert ls", "json"],
    ["user inspect ci", "shop"],
    ["backup status", "sample-backups"],
  ],
  "0.4.0": [
    ["route ls", "docs.internal"],
    ["service inspect blog_web", "WORD"],
    ["user inspect ci", "acme/*"],
    ["volume ls --cluster", "blog_uploads"],
    ["backup status", "blog_data"],
  ],
  "0.5.0": [
    ["stack history wiki", "files ./public"],
    ["route dns ls", "wiki.internal"],
    ["volume ls --cluster", "wiki_settings-txt"],
    ["backup status", "wiki_data"],
  ],
  "0.6.0": [
    ["service inspect queue_cache", "the-cache"],
    ["volume ls --cluster", "queue_data"],
    ["alert ls", "mail"],
    ["node inspect -f {{.Spec.Labels}} self", "creel.build:true"],
  ],
  "0.7.0": [
    ["service ls -f name=chat_mailer", "0/0"],
    ["service inspect chat_db", "127.0.0.1"],
    ["volume ls --cluster", "chat_data"],
    ["route ls", "creel.internal"],
    ["user inspect ana", "viewer"],
  ],
};
