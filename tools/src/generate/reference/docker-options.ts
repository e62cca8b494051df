// The options that the command reference only names, because they mean what they mean in Docker 28. An option stays out of these
// lists if its help states a default, a limit or a difference.

const HEALTH = `health-cmd health-interval health-timeout health-start-period health-start-interval health-retries no-healthcheck`;
const PROCESS = `env hostname workdir user entrypoint read-only tty init cap-add cap-drop sysctl ulimit dns dns-option dns-search
  stop-signal oom-score-adj log-driver log-opt ${HEALTH}`;
const CPU_AND_MEMORY =
  "memory memory-swap shm-size cpu-shares cpu-period cpu-quota cpuset-cpus cpuset-mems cgroup-parent";
/** Of `service update`, each with `-add` and `-rm`. */
const CHANGES = `publish env label container-label constraint network mount secret config host dns dns-option dns-search group sysctl
  generic-resource placement-pref ulimit`;

const NAMES: Record<string, string> = {
  "creel run": `${PROCESS} ${CPU_AND_MEMORY} name attach interactive cidfile rm quiet platform label annotation volume volumes-from
    volume-driver tmpfs network-alias link ip ip6 link-local-ip mac-address publish publish-all expose domainname add-host group-add
    privileged device device-cgroup-rule pid ipc uts userns cgroupns runtime blkio-weight blkio-weight-device cpus memory-reservation
    pids-limit memory-swappiness oom-kill-disable device-read-bps device-write-bps device-read-iops device-write-iops restart
    stop-timeout detach sig-proxy`,
  "creel service create": `${PROCESS} name label container-label constraint placement-pref secret config host group replicas
    replicas-max-per-node max-concurrent limit-cpu limit-memory limit-pids reserve-cpu reserve-memory restart-condition restart-delay
    restart-max-attempts restart-window endpoint-mode stop-grace-period with-registry-auth update-delay update-order
    update-failure-action update-monitor update-max-failure-ratio rollback-delay rollback-order rollback-failure-action
    rollback-monitor rollback-max-failure-ratio`,
  "creel service update": CHANGES.replace(/\S+/g, "$&-add $&-rm"),
  "creel build": `${CPU_AND_MEMORY} tag build-arg label no-cache pull platform quiet compress iidfile add-host ulimit`,
  "creel network connect": "alias link ip ip6 driver-opt gw-priority link-local-ip",
  "creel network create":
    "subnet gateway ip-range aux-address ipam-opt label opt ipv6 attachable internal ingress",
  "creel ps": "all last latest size",
  "creel rm": "force volumes link",
  "creel commit": "author change message pause",
};

/** The long names of a command's options that are as in Docker. */
export function dockerOptionsOf(command: string): string[] {
  return (NAMES[command]?.match(/\S+/g) ?? []).map((name) => `--${name}`);
}
