// The project that both engines run.
import { execFileSync } from "node:child_process";
import { buildImage } from "../../../../tools/src/image.ts";
import { busyboxFiles } from "../../../src/images/images.ts";

export const IMAGE = "parity:local";
export const PORT = 8080;

/** Serves on its host name, and records its runs and stop signals. The file /dev/shm/crash makes it exit with 3. */
const SERVER = `#!/bin/sh
for signal in TERM INT USR1; do trap "echo $signal >> /named/signals; exit 0" $signal; done
cat /proc/sys/kernel/random/uuid > /dev/shm/next && echo "run $(cat /dev/shm/next)"
grep SigIgn /proc/self/status > /dev/shm/ignored
httpd -p 80 -h /www
httpd -p "$(hostname -i | cut -d' ' -f1):81" -h /www
mv /dev/shm/next /dev/shm/run
until rm /dev/shm/crash 2> /dev/null; do sleep 0.2; done
exit 3`;
const CLIENT_ADDRESS = `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n%s' "$REMOTE_ADDR"`;

/** Busybox with all of its commands, and the server. */
export function parityImage(): Promise<Buffer> {
  const applets = execFileSync("busybox", ["--list"], { encoding: "utf8" }).split("\n");
  const scripts = Object.entries({
    server: SERVER,
    "www/cgi-bin/client": CLIENT_ADDRESS,
    "www/index.html": "ok",
  });
  return buildImage({
    tag: IMAGE,
    cmd: ["/server"],
    files: [
      ...busyboxFiles(applets.filter((name) => name !== "" && name !== "busybox")),
      ...scripts.map(([path, text]) => ({ path, content: Buffer.from(text), mode: 0o755 })),
    ],
  });
}

/** What all services have in common. */
export const BASE = { image: IMAGE, pull_policy: "never" };

/** `db` has data and defaults, `web` has no data, and `tuned` has many options. */
export function shopFiles({ version = 1, replicas = 1 } = {}): Record<string, string> {
  const common = { ...BASE, restart: "always", environment: { VERSION: version } };
  const services = {
    db: {
      ...common,
      container_name: "database",
      stop_signal: "SIGUSR1",
      volumes: [
        "named:/named",
        "/anonymous",
        "/app/node_modules",
        "./data:/bound",
        "./db.conf:/etc/db.conf:ro",
      ],
      tmpfs: ["/memory:size=1m"],
      secrets: ["key"],
      configs: ["settings"],
      ports: [`${PORT}:80`],
      networks: { default: { aliases: ["store"] } },
    },
    web: { ...common, scale: replicas, env_file: "web.env", links: ["db:linked"] },
    tuned: {
      ...BASE,
      restart: "unless-stopped",
      hostname: "custom",
      domainname: "shop.test",
      user: "1000:1000",
      group_add: ["44"],
      working_dir: "/www",
      init: true,
      read_only: true,
      cap_drop: ["NET_RAW"],
      cap_add: ["SYS_NICE"],
      security_opt: ["no-new-privileges:true"],
      mem_limit: "64m",
      cpus: 0.5,
      pids_limit: 100,
      shm_size: "8m",
      oom_score_adj: 200,
      ulimits: { nofile: { soft: 1000, hard: 2000 } },
      sysctls: { "net.core.somaxconn": 777 },
      extra_hosts: ["extra:192.0.2.7"],
      dns_search: ["search.test"],
      networks: ["default", "back"],
    },
  };
  return {
    "compose.yaml": JSON.stringify({
      services,
      volumes: { named: {} },
      networks: { back: { internal: true } },
      secrets: { key: { file: "key.txt" } },
      configs: { settings: { file: "db.conf" } },
    }),
    "web.env": `PLAIN=a b\nQUOTED="a # b"\nLITERAL='$PLAIN'\nEXPANDED=$PLAIN!\nEMPTY=\n`,
    "key.txt": "secret",
    "db.conf": "configured",
  };
}
