import { readFileSync } from "node:fs";
import { reserved } from "../../../vm/guest/cgroup.ts";
import {
  CHOWN,
  hasCapability,
  limit,
  lines,
  NET_ADMIN,
  ofFirst,
  type Row,
  row,
  type Seen,
} from "../../services/flags/row.ts";

const host = (seen: Seen) => seen.container.HostConfig;
const config = (seen: Seen) => seen.container.Config;
const mounted = (path: string) => (seen: Seen) => seen.sh(`mount | grep ' ${path} '`);

/** Whether the kernel has the bfq I/O scheduler. Without it, block I/O weights are discarded. */
export const BFQ = readFileSync("/sys/block/loop0/queue/scheduler", "utf8").includes("bfq");

/**
 * The flags of `docker run`, all applied to one container. In the arguments, DIR stands for a host directory with a
 * file `env`, a file `labels` and a directory `nodes` of devices, DISK for a host disk, and LOOP for one that uses
 * bfq if available.
 */
export const ALL: Row[] = [
  row("--name", ["--name", "all"], ({ container }) => container.Name, "/all"),
  row("--detach", ["--detach"], ({ container }) => container.State.Status, "running"),
  row(
    "--add-host",
    ["--add-host", "db:10.0.0.9", "--add-host", "out:host-gateway"],
    ({ sh }) => sh("cat /etc/hosts"),
    /^10\.0\.0\.9\tdb\n\d+\.\d+\.0\.1\tout$/m,
  ),
  row("--annotation", ["--annotation", "a=b"], (seen) => host(seen).Annotations, { a: "b" }),
  row(
    "--blkio-weight",
    ["--blkio-weight", "500"],
    BFQ ? limit("blkio/blkio.bfq.weight", "io.bfq.weight") : (seen) => host(seen).BlkioWeight,
    BFQ ? /^(default )?500$/m : 0,
  ),
  row(
    "--blkio-weight-device",
    ["--blkio-weight-device", "LOOP:200"],
    BFQ ? limit("blkio/blkio.bfq.weight_device", "io.bfq.weight") : (seen) => host(seen).BlkioWeightDevice,
    BFQ ? /^7:\d+ 200$/m : [],
  ),
  row("--cap-add", ["--cap-add", "NET_ADMIN"], (seen) => hasCapability(seen, NET_ADMIN), true),
  row("--cap-drop", ["--cap-drop", "CAP_CHOWN"], (seen) => hasCapability(seen, CHOWN), false),
  row("--cgroupns", ["--cgroupns", "private"], ({ sh }) => sh("cat /proc/self/cgroup"), /^\d+:.*:\/$/m),
  row("--cgroup-parent", ["--cgroup-parent", "below"], (seen) => host(seen).CgroupParent, "below"),
  row(
    "--cpu-period --cpu-quota",
    ["--cpu-period", "50000", "--cpu-quota", "20000"],
    limit("cpu/cpu.cfs_quota_us", "cpu.max"),
    /^20000/,
  ),
  row("--cpu-shares", ["--cpu-shares", "512"], limit("cpu/cpu.shares", "cpu.weight"), /^(512|20)$/),
  row(
    "--cpuset-cpus --cpuset-mems",
    ["--cpuset-cpus", "0", "--cpuset-mems", "0"],
    ofFirst("Cpus_allowed_list"),
    /\t0$/,
  ),
  row(
    "--device",
    ["--device", "/dev/zero:/dev/nought:r"],
    ({ sh }) => sh("ls -l /dev/nought; head -c 2 /dev/nought | wc -c"),
    /^c.* 1, +5 .*\/dev\/nought\n2$/,
  ),
  row(
    "--device of a directory",
    ["--device", "DIR/nodes:/dev/nodes:r"],
    ({ sh }) =>
      sh(
        "cd /dev/nodes; ls; ls below; head -c 2 below/null; head -c 2 disk | wc -c; { echo > disk; } 2>&1 || true",
      ),
    /^below\ndisk\nnull\n2\n.*Operation not permitted$/,
  ),
  row(
    "--device-cgroup-rule",
    ["--device-cgroup-rule", "c 10:200 rwm"],
    ({ sh }) => sh("busybox mknod /tmp/tun c 10 200; ls -l /tmp/tun"),
    /10, 200/,
  ),
  row(
    "--device-read-bps",
    ["--device-read-bps", "DISK:1mb"],
    limit("blkio/blkio.throttle.read_bps_device", "io.max"),
    /1048576/,
  ),
  row(
    "--device-write-bps",
    ["--device-write-bps", "DISK:2mb"],
    limit("blkio/blkio.throttle.write_bps_device", "io.max"),
    /2097152/,
  ),
  row(
    "--device-read-iops",
    ["--device-read-iops", "DISK:100"],
    limit("blkio/blkio.throttle.read_iops_device", "io.max"),
    /\b100\b/,
  ),
  row(
    "--device-write-iops",
    ["--device-write-iops", "DISK:200"],
    limit("blkio/blkio.throttle.write_iops_device", "io.max"),
    /\b200\b/,
  ),
  row(
    "--dns --dns-option --dns-search",
    ["--dns", "10.9.9.9", "--dns-option", "ndots:3", "--dns-search", "example.test"],
    ({ sh }) => sh("cat /etc/resolv.conf"),
    /^search example\.test$[\s\S]*^options .*ndots:3/m,
  ),
  row(
    "--domainname --hostname",
    ["--domainname", "example.test", "--hostname", "me"],
    ({ sh }) =>
      sh("hostname; cat /proc/sys/kernel/domainname /etc/hostname; grep -c 'me.example.test me' /etc/hosts"),
    "me\nexample.test\nme\n1",
  ),
  row(
    "--env --env-file",
    ["--env", "A=1", "--env-file", "DIR/env"],
    async ({ sh }) => lines(await sh("tr '\\0' '\\n' < /proc/1/environ | grep -E '^(A|FROM_FILE)='")).sort(),
    ["A=1", "FROM_FILE=yes"],
  ),
  row(
    "--expose",
    ["--expose", "3000-3002", "--expose", "53/udp"],
    (seen) => Object.keys(config(seen).ExposedPorts).sort(),
    ["3000/tcp", "3001/tcp", "3002/tcp", "53/udp", "80/tcp"],
  ),
  row("--group-add", ["--group-add", "more", "--group-add", "77"], ofFirst("Groups"), /:\s0 77 2000\s*$/),
  row(
    "--health-cmd",
    [
      "--health-cmd",
      "test -e /tmp",
      "--health-interval",
      "200ms",
      "--health-timeout",
      "3s",
      "--health-retries",
      "7",
      "--health-start-period",
      "1s",
      "--health-start-interval",
      "100ms",
    ],
    (seen) => config(seen).Healthcheck,
    {
      Test: ["CMD-SHELL", "test -e /tmp"],
      Interval: 200e6,
      Timeout: 3e9,
      StartPeriod: 1e9,
      StartInterval: 100e6,
      Retries: 7,
    },
  ),
  row("--init", ["--init"], ({ sh }) => sh("tr '\\0' ' ' < /proc/1/cmdline"), /^\/sbin\/creel-init -- sh -c/),
  row(
    "--label --label-file",
    ["--label", "colour=red", "--label-file", "DIR/labels"],
    (seen) => config(seen).Labels,
    { colour: "red", "from-file": "yes" },
  ),
  row(
    "--log-driver --log-opt",
    ["--log-driver", "json-file", "--log-opt", "max-size=1m"],
    (seen) => host(seen).LogConfig,
    { Type: "json-file", Config: { "max-size": "1m" } },
  ),
  row("--memory", ["--memory", "64m"], limit("memory/memory.limit_in_bytes", "memory.max"), String(64 << 20)),
  row(
    "--memory-reservation",
    ["--memory-reservation", "32m"],
    limit("memory/memory.soft_limit_in_bytes", "memory.low"),
    // On a kernel that ignores it, only the virtual machine shows its effect.
    reserved(32 << 20).replace("max", "9223372036854771712"),
  ),
  row(
    "--memory-swap",
    ["--memory-swap", "96m"],
    limit("memory/memory.memsw.limit_in_bytes", "memory.swap.max"),
    /^(100663296|33554432)$/,
  ),
  row(
    "--memory-swappiness",
    ["--memory-swappiness", "10"],
    limit("memory/memory.swappiness", "memory.max"),
    /^(10|67108864)$/,
  ),
  row(
    "--oom-kill-disable",
    ["--oom-kill-disable"],
    limit("memory/memory.oom_control", "memory.max"),
    /oom_kill_disable 1|67108864/,
  ),
  row("--oom-score-adj", ["--oom-score-adj", "321"], ({ sh }) => sh("cat /proc/1/oom_score_adj"), "321"),
  row("--pids-limit", ["--pids-limit", "50"], limit("pids/pids.max", "pids.max"), "50"),
  row(
    "--mount",
    ["--mount", "type=tmpfs,target=/mine,tmpfs-size=1m"],
    mounted("/mine"),
    /tmpfs .*size=1024k/,
  ),
  row(
    "--network --network-alias --ip --link-local-ip --mac-address",
    [
      "--network",
      "mine",
      "--network-alias",
      "other",
      "--ip",
      "10.91.0.7",
      "--link-local-ip",
      "169.254.1.7",
      "--mac-address",
      "02:42:0a:5b:00:07",
    ],
    ({ sh }) => sh("nslookup other 127.0.0.11 | grep -c 10.91.0.7; ip addr show eth0"),
    /^[1-9][\s\S]*02:42:0a:5b:00:07[\s\S]*10\.91\.0\.7\/24[\s\S]*169\.254\.1\.7\/16/,
  ),
  row(
    "--publish",
    ["--publish", "127.0.0.1:18080-18090:80"],
    ({ container }) => container.NetworkSettings.Ports["80/tcp"],
    [{ HostIp: "127.0.0.1", HostPort: "18080" }],
  ),
  row(
    "--publish-all",
    ["--publish-all"],
    async ({ container }) => Number(container.NetworkSettings.Ports["3001/tcp"][0].HostPort) > 0,
    true,
  ),
  row(
    "--pull --platform --quiet --disable-content-trust",
    ["--pull", "never", "--platform", "linux/amd64", "--quiet", "--disable-content-trust"],
    ({ container }) => container.State.Running,
    true,
  ),
  row(
    "--read-only",
    ["--read-only"],
    ({ sh }) => sh("touch /x 2>&1; touch /etc/hosts 2>&1 || true"),
    /^(touch: .*: Read-only file system\s*){2}$/,
  ),
  row("--restart", ["--restart", "on-failure:3"], (seen) => host(seen).RestartPolicy, {
    Name: "on-failure",
    MaximumRetryCount: 3,
  }),
  row("--runtime", ["--runtime", "creel"], (seen) => host(seen).Runtime, "creel"),
  row(
    "--security-opt no-new-privileges, seccomp",
    ["--security-opt", "no-new-privileges", "--security-opt", "seccomp=DIR/seccomp.json"],
    async (seen) => [
      await ofFirst("NoNewPrivs")(seen),
      await ofFirst("Seccomp")(seen),
      await seen.sh("mkdir /tmp/no 2>&1 || true"),
    ],
    ["NoNewPrivs:\t1", "Seccomp:\t2", "mkdir: can't create directory '/tmp/no': Operation not permitted"],
  ),
  row("--shm-size", ["--shm-size", "2m"], mounted("/dev/shm"), /size=2048k/),
  row("--ipc", ["--ipc", "shareable"], (seen) => host(seen).IpcMode, "shareable"),
  row(
    "--stop-signal --stop-timeout",
    ["--stop-signal", "USR1", "--stop-timeout", "20"],
    (seen) => [config(seen).StopSignal, config(seen).StopTimeout],
    ["USR1", 20],
  ),
  row(
    "--sysctl",
    ["--sysctl", "net.ipv4.ip_forward=0", "--sysctl", "kernel.msgmax=4096"],
    ({ sh }) => sh("cat /proc/sys/net/ipv4/ip_forward /proc/sys/kernel/msgmax"),
    "0\n4096",
  ),
  row(
    "--tmpfs",
    ["--tmpfs", "/tmp:exec,mode=1777,uid=1000,size=1m"],
    async (seen) => `${await mounted("/tmp")(seen)} ${await seen.sh("stat -c %u:%a /tmp")}`,
    /^(?!.*noexec).*size=1024k.* 1000:1777$/,
  ),
  row(
    "--ulimit",
    ["--ulimit", "nofile=128:256"],
    ({ sh }) => sh("grep 'open files' /proc/1/limits"),
    /128 +256/,
  ),
  row(
    "--volume",
    ["--volume", "DIR:/given:ro", "--volume", "named:/named"],
    ({ sh }) => sh("ls /given; touch /given/x 2>&1; touch /named/x && echo written"),
    /labels[\s\S]*Read-only[\s\S]*written$/,
  ),
  row(
    "--volume-driver",
    ["--volume-driver", "local"],
    ({ container }) => container.Mounts.map((mount: { Driver?: string }) => mount.Driver).filter(Boolean),
    ["local"],
  ),
  row("--workdir", ["--workdir", "/tmp"], ({ sh }) => sh("busybox readlink /proc/1/cwd"), "/tmp"),
  row(
    "--cidfile",
    ["--cidfile", "DIR/cid"],
    async ({ cli, container }) => (await cli.ok("inspect", "-f", "{{.Id}}", "all")) === container.Id,
    true,
  ),
  row(
    "--sig-proxy --detach-keys",
    ["--sig-proxy=false", "--detach-keys", "ctrl-a"],
    ({ container }) => container.State.Running,
    true,
  ),
];

/** Flags that conflict with those above, so they get separate containers. */
export const OTHERS: Row[] = [
  row("--user", ["--user", "app:more"], ofFirst("Gid"), /\t2000\t/),
  row("--cpus", ["--cpus", "0.5"], limit("cpu/cpu.cfs_quota_us", "cpu.max"), /^50000/),
  row(
    "--volumes-from",
    ["--volumes-from", "all:ro"],
    ({ sh }) => sh("ls /named; touch /named/y 2>&1 || true"),
    /^x\n.*Read-only/,
  ),
  row(
    "--pid --uts",
    ["--pid", "container:all", "--uts", "host"],
    ({ sh }) => sh("hostname; tr '\\0' ' ' < /proc/1/cmdline"),
    /^node1\n\/sbin\/creel-init/,
  ),
  row("--userns", ["--userns", "host"], (seen) => host(seen).UsernsMode, "host"),
  row("--no-healthcheck", ["--no-healthcheck"], (seen) => config(seen).Healthcheck.Test, ["NONE"]),
  row("--entrypoint", ["--entrypoint", "sleep"], ({ container }) => [container.Path, container.Args], [
    "sleep",
    ["1000"],
  ]),
  row(
    "--tty --interactive --attach",
    ["--tty", "--interactive", "--attach", "stdout"],
    (seen) => [config(seen).Tty, config(seen).OpenStdin],
    [true, true],
  ),
  row(
    "--hostname that is a full name",
    ["--hostname", "web.example.test"],
    ({ sh }) => sh("hostname; grep web /etc/hosts"),
    /^web\.example\.test\n\S+\tweb\.example\.test web$/,
  ),
  row(
    "--network of a container, with its names",
    ["--network", "container:closed"],
    async ({ cli, sh }) =>
      (await sh("hostname; cat /etc/hostname")) ===
      (await cli.ok("inspect", "-f", "{{.Config.Hostname}}\n{{.Config.Hostname}}", "closed")),
    true,
  ),
  row(
    "--device that is put elsewhere than in /dev",
    ["--device", "/dev/zero:/given/nought"],
    ({ sh }) => sh("head -c 2 /given/nought | busybox wc -c"),
    "2",
  ),
  row(
    "--security-opt systempaths",
    ["--security-opt", "systempaths=unconfined"],
    ({ sh }) => sh("mount | grep -c ' on /proc/' || true"),
    "0",
  ),
  row(
    "--volume at a place that goes up and down",
    ["--volume", "named:/a/../../b"],
    ({ container }) => container.Mounts.map(({ Destination }: { Destination: string }) => Destination),
    ["/b"],
  ),
  row("--privileged", ["--privileged"], (seen) => hasCapability(seen, NET_ADMIN), true),
];
