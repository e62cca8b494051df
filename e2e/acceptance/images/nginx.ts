import { buildImage } from "../../../tools/src/image.ts";
import { distinct } from "../../src/database/programs.ts";
import { debianFiles, script, text } from "./debian.ts";

const CONFIG = `user nginx;
worker_processes auto;
error_log /var/log/nginx/error.log notice;
events {}
http {
  include mime.types;
  access_log /var/log/nginx/access.log;
  keepalive_timeout 65;
  include conf.d/*.conf;
}`;

/** A stand-in for `nginx:stable`. */
export function nginxImage(): Promise<Buffer> {
  return buildImage({
    tag: "nginx:stable",
    files: distinct([
      ...debianFiles(
        "bookworm",
        ["nginx", "nginx-common"],
        [{ name: "nginx", id: 101, home: "/nonexistent" }],
      ),
      text("etc/nginx/nginx.conf", CONFIG),
      text("etc/nginx/conf.d/default.conf", "server { listen 80; root /usr/share/nginx/html; }"),
      script("docker-entrypoint.sh", 'exec "$@"'),
      { path: "var/lib/nginx/" },
      { path: "var/log/nginx/access.log", link: "/dev/stdout" },
      { path: "var/log/nginx/error.log", link: "/dev/stderr" },
    ]),
    entrypoint: ["/docker-entrypoint.sh"],
    cmd: ["nginx", "-g", "daemon off;"],
    exposedPorts: ["80/tcp"],
    stopSignal: "SIGQUIT",
  });
}
