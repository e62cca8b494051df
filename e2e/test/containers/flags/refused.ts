import { BFQ } from "./rows.ts";

const WEIGHTS_REFUSED: [string, string[], RegExp][] = [
  ["--blkio-weight out of range", ["--blkio-weight", "5"], /Range of blkio weight is from 10 to 1000/],
  [
    "--blkio-weight-device that is none",
    ["--blkio-weight-device", "/dev/null/x:300"],
    /not a directory|no such file/i,
  ],
];

/**
 * Flags that are rejected or have no effect: the flags' names, the command's last arguments, and the expected
 * message.
 */
export const REFUSED: [string, string[], RegExp][] = [
  [
    "--cpu-rt-period --cpu-rt-runtime",
    ["--cpu-rt-period", "1000", "--cpu-rt-runtime", "500"],
    /real-time scheduling is not supported/,
  ],
  ["--cpu-count", ["--cpu-count", "1"], /only supported on a Docker daemon running on windows/],
  ["--cpu-percent", ["--cpu-percent", "1"], /only supported on a Docker daemon running on windows/],
  ["--io-maxbandwidth", ["--io-maxbandwidth", "1"], /only supported on a Docker daemon running on windows/],
  ["--io-maxiops", ["--io-maxiops", "1"], /only supported on a Docker daemon running on windows/],
  ["--isolation", ["--isolation", "hyperv"], /invalid isolation \(hyperv\): linux only supports 'default'/],
  ["--gpus", ["--gpus", "all"], /could not select device driver "" with capabilities: \[\[gpu\]\]/],
  ["--link to nobody", ["--link", "nobody"], /could not get container for nobody: No such container: nobody/],
  ["--ip6", ["--network", "mine", "--ip6", "fd00::7"], /the network mine has no IPv6 addresses/],
  ["--storage-opt", ["--storage-opt", "size=1G"], /supported only for overlay over xfs with 'pquota'/],
  ["--volume-driver of no kind", ["--volume-driver", "none", "-v", "xy:/x"], /plugin "none" not found/],
  [
    "--platform of another machine",
    ["--platform", "linux/s390x", "--pull", "never"],
    /busybox was found but does not match the specified platform: wanted linux\/s390x, actual: linux\/amd64/,
  ],
  ["--volume of two modes", ["--volume", "DIR:/a:ro,rw"], /invalid mode: ro,rw/],
  [
    "--security-opt that is neither yes nor no",
    ["--security-opt", "no-new-privileges=maybe"],
    /invalid --security-opt: "no-new-privileges=maybe"/,
  ],
  ["--device-read-bps of none", ["--device-read-bps", "/dev/nothing:1mb"], /\/dev\/nothing/],
  [
    "--memory-swappiness out of range",
    ["--memory-swappiness", "101"],
    /[Vv]alid memory swappiness range is 0-100/,
  ],
  ["--memory too small", ["--memory", "1m"], /Minimum memory limit allowed is 6MB/],
  ["--cpus of none", ["--cpus", "-1"], /range of CPUs is from 0\.01/],
  [
    "--ipc of one that does not share",
    ["--ipc", "container:closed"],
    /non-shareable IPC \(hint: use IpcMode:shareable/,
  ],
  [
    "--pid of nobody",
    ["--pid", "container:nobody"],
    /failed to join PID namespace: No such container: nobody/,
  ],
  [
    "--network of nobody",
    ["--network", "container:nobody"],
    /cannot join network of a non running container: No such container: nobody/,
  ],
  [
    "--network of one that does not run",
    ["--network", "container:idle"],
    /non running container|is not running/,
  ],
  ["--uts of no kind", ["--uts", "container:all"], /--uts: invalid UTS mode/],
  ["--userns of no kind", ["--userns", "mine"], /--userns: invalid USER mode/],
  [
    "--sysctl of the host",
    ["--sysctl", "kernel.core_pattern=x"],
    /not allowed|not in a separate kernel namespace/,
  ],
  [
    "--sysctl on the host's network",
    ["--network", "host", "--sysctl", "net.ipv4.ip_forward=1"],
    /not allowed in host network namespace/,
  ],
  ["--cap-add of no kind", ["--cap-add", "FLY"], /FLY/],
  ["--device that is none", ["--device", "/dev/nothing"], /\/dev\/nothing/],
  [
    "--device-cgroup-rule of no form",
    ["--device-cgroup-rule", "x"],
    /invalid device cgroup format|device cgroup rule/,
  ],
  ["--ulimit of no kind", ["--ulimit", "fly=1"], /invalid ulimit type: fly|ulimit/],
  ["--runtime of no kind", ["--runtime", "none"], /unknown or invalid runtime name: none/],
  ["--publish of a range that is taken", ["--publish", "127.0.0.1:18080:80"], /port is already allocated/],
  ["--rm with --restart", ["--rm", "--restart", "always"], /conflicting options|AutoRemove/i],
  [
    "--user that is nobody",
    ["--user", "nobody-here"],
    /unable to find user nobody-here: no matching entries in passwd file/,
  ],
  ["--group-add that is none", ["--group-add", "none-here"], /[Uu]nable to find group none-here/],
  ["--name that is taken", ["--name", "all"], /name "\/all" is already in use/],
  ["--cidfile that is there", ["--cidfile", "DIR/cid"], /container ID file found/],
  ["--security-opt of no kind", ["--security-opt", "fly=high"], /invalid --security-opt/],
  ...(BFQ ? WEIGHTS_REFUSED : []),
];
