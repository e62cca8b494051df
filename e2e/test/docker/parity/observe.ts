// What containers and clients can see of the project `shop`.
import { until } from "../../../src/wait.ts";
import { PORT } from "./project.ts";
import type { Side } from "./sides.ts";

export const SERVICES = ["db", "web", "tuned"];
/** The first is in the container's writable layer. */
const PLACES = ["/etc", "/named", "/anonymous", "/app/node_modules", "/bound", "/memory", "/dev/shm"];
const NAMES = [
  "db",
  "store",
  "database",
  "web",
  "shop-web-1",
  "custom",
  "db.shop_default",
  "shop-web-1.shop_default",
];

const cgroup = (...files: string[]): string => `cd /sys/fs/cgroup; cat ${files.join(" ")} 2> /dev/null`;
const reaches = (host: string): string => `timeout 10 wget -qO- http://${host}/ 2> /dev/null || echo no`;

/** Scripts that run in each container. */
const PROBES: Record<string, string> = {
  environment: `tr '\\0' '\\n' < /proc/1/environ | sed "s/^HOSTNAME=$(hostname)$/HOSTNAME/" | sort`,
  "exec environment": "env | grep -v ^HOSTNAME= | sort",
  user: "id -u; id -G | xargs -n1 | sort; pwd; umask",
  "first process": "tr '\\0' ' ' < /proc/1/cmdline | sed -E 's/(docker|creel)-init/init/'",
  privileges: "grep -E '^(Cap|NoNewPrivs|Seccomp:|Umask)' /proc/1/status",
  "ignored signals": "cat /dev/shm/ignored",
  ulimits: "cat /proc/1/limits /proc/1/oom_score_adj",
  "memory limit": cgroup(
    "memory.max",
    "memory.swap.max",
    "memory/memory.limit_in_bytes",
    "memory/memory.memsw.limit_in_bytes",
  ),
  "CPU limit": cgroup("cpu.max", "cpu/cpu.cfs_quota_us"),
  "process limit": cgroup("pids.max", "pids/pids.max"),
  sysctls: "cd /proc/sys/net; cat core/somaxconn ipv4/ip_unprivileged_port_start ipv4/ping_group_range",
  // newer versions of dockerd mask more of /proc and /sys, as Creel does
  mounts: `awk '$5 !~ "^/sys/(fs/cgroup|devices)/|^/proc/interrupts|-init$" { print $5 ":" substr($6, 1, 2) }' /proc/self/mountinfo | sort`,
  "tmpfs sizes": "df -k /dev/shm /memory 2> /dev/null | awk '{ print $2 }'",
  devices: "for file in /dev/*; do test -e $file && echo $file; done",
  "mounted files": "cat /run/secrets/key /settings /etc/db.conf 2> /dev/null",
  "file modes": "stat -c '%n %u:%g %a' /etc/db.conf /named /anonymous /bound 2> /dev/null",
  "secret modes": "stat -c '%u:%g %a' /run/secrets/key /settings 2> /dev/null",
  "full host name": `{ hostname -f; cat /etc/hostname /proc/sys/kernel/domainname; } | sed "s/$(hostname)/NAME/"`,
  "hosts file": `grep -v "$(hostname)" /etc/hosts | sed 's/::0/::/' | sort`,
  resolver: "grep -v '^#' /etc/resolv.conf | sort",
  interfaces: "ls /sys/class/net | grep -c eth",
  "reaches itself": reaches("$(hostname):81"),
  "reaches a server on its host name": reaches("db:81"),
  ...Object.fromEntries(NAMES.map((name) => [`reaches ${name}`, reaches(name)])),
  ...Object.fromEntries(
    PLACES.map((place) => [`file in ${place}`, `cat ${place}/mark 2> /dev/null || echo none`]),
  ),
};

/** Runs the scripts in one exec, and returns their outputs on one line each. */
async function probe(
  side: Side,
  service: string,
  scripts: Record<string, string>,
): Promise<Record<string, string>> {
  const script = Object.values(scripts).map((each) => `(${each}) 2>&1; echo @@`);
  const outputs = (await side.sh(service, script.join("\n"))).split("@@");
  return Object.fromEntries(
    Object.keys(scripts).map((name, i) => [name, outputs[i]!.trim().replace(/\s+/g, " ")]),
  );
}

/** Follows the project through its stages. */
export class Observer {
  readonly #side: Side;
  readonly #runs = new Set<string>();
  readonly #last = new Map<string, { run: string; id: string; hostname: string }>();

  constructor(side: Side) {
    this.#side = side;
  }

  /**
   * Waits until the `restarted` services have restarted, observes all services, and leaves files for the next stage
   * to find.
   */
  async observe(stage: string, restarted: string[] = SERVICES): Promise<void> {
    const side = this.#side;
    for (const service of restarted)
      await until(
        `${service} has started on ${side.node}`,
        async () => (await side.sh(service, "cat /dev/shm/run")) !== this.#last.get(service)?.run,
      );
    for (const service of SERVICES)
      await until(
        `${service} answers on ${side.node}`,
        async () => (await side.sh(service === "web" ? "db" : "web", reaches(service))) === "ok",
      );
    for (const service of SERVICES) {
      side.note(`${stage}: ${service}`, {
        ...(await probe(side, service, PROBES)),
        ...(await this.#identity(service)),
      });
      await side.sh(service, `for place in ${PLACES.join(" ")}; do echo kept > $place/mark; done; true`);
    }
    side.note(stage, await this.#fromOutside());
  }

  async #identity(service: string): Promise<Record<string, unknown>> {
    const side = this.#side;
    const id = await side.container(service);
    const [run = "", hostname = ""] = (await side.sh(service, "cat /dev/shm/run; hostname")).split("\n");
    const [{ Name, Config, NetworkSettings }] = JSON.parse(await side.docker.ok("inspect", id));
    const last = this.#last.get(service);
    this.#runs.add(run);
    this.#last.set(service, { run, id, hostname });
    return {
      "container name": Name,
      "host name": hostname === id ? "its id" : hostname,
      networks: Object.keys(NetworkSettings.Networks).sort(),
      labels: ["project", "service", "container-number"].map(
        (name) => Config.Labels[`com.docker.compose.${name}`],
      ),
      ...(last && {
        "same process": run === last.run,
        "same container": id === last.id,
        "same host name": hostname === last.hostname,
        "docker logs has the last run": (await side.docker.ok("logs", id)).includes(last.run),
      }),
    };
  }

  async #fromOutside(): Promise<Record<string, unknown>> {
    const side = this.#side;
    const url = `http://${side.lab.node(side.node).address}:${PORT}/cgi-bin/client`;
    const seen = await side.sh("web", "wget -qO- http://db/cgi-bin/client");
    const logs = await side.run("logs", "db");
    const own = await side.sh("web", "hostname -i");
    return {
      "visitor's address": await until("the published port answers", async () =>
        (await fetch(url, { signal: AbortSignal.timeout(5_000) })).text(),
      ),
      "a server sees its client's address": seen.match(/[\d.]{7,}/)?.[0] === own,
      "port over IPv6": side.lab.exec(side.node, ["curl", "-sm5", "--noproxy", "*", `http://[::1]:${PORT}/`])
        .stdout,
      link: await side.sh("web", reaches("linked")),
      "stop signals": await side.sh("db", "cat /named/signals 2> /dev/null | xargs"),
      "exec by container name": (await side.docker.run(["exec", "database", "cat", "/etc/db.conf"])).stdout,
      "runs in compose logs": logs.stdout.split(/\s/).filter((word) => this.#runs.has(word)).length,
    };
  }
}
