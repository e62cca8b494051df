// Tests in a fraction of a second whether this machine can run containers, before anything is compiled.
import { spawnSync } from "node:child_process";
import { release, tmpdir } from "node:os";
import { isOlder } from "./machine.mjs";
import { asRoot } from "./sudo.mjs";

const PRIVILEGED =
  "in Docker, start the container with --privileged --cgroupns=host; otherwise use a virtual machine";

/** Each script runs as root, with the temporary directory as `$0`, and leaves nothing behind. */
const REQUIREMENTS = [
  {
    action: "create namespaces",
    script: "unshare --mount --net --uts --ipc --pid --fork --mount-proc true",
    remedy: PRIVILEGED,
  },
  {
    action: "configure networks",
    script: `setpriv --inh-caps +net_admin true
      unshare --net sh -c 'echo 1 > /proc/sys/net/ipv4/ip_forward'`,
    remedy: PRIVILEGED,
  },
  {
    action: "create cgroups",
    script: `cd /sys/fs/cgroup
      [ -e cgroup.controllers ] || cd memory
      dir=$(mktemp -d creel-check-XXXXXX)
      rmdir "$dir"`,
    remedy: PRIVILEGED,
  },
  {
    action: `mount an overlay file system in ${tmpdir()}`,
    script: `dir=$(mktemp -d "$0/creel-check-XXXXXX")
      trap 'rm -r "$dir"' EXIT
      cd "$dir"
      mkdir lower upper work merged
      unshare --mount mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay merged`,
    remedy: "set TMPDIR to a directory on ext4, XFS or btrfs; in Docker, add --volume /tmp",
  },
];

/** Why root cannot run containers here, with the remedy; undefined if it can. */
export function whyNoContainers() {
  if (isOlder(release(), "5.12")) return `Linux 5.12 or newer is needed (this is ${release()})`;
  for (const { action, script, remedy } of REQUIREMENTS) {
    const [program, ...args] = asRoot(["sh", "-ec", script, tmpdir()]);
    const { status, stderr, error } = spawnSync(program, args, { encoding: "utf8" });
    if (status !== 0) return `root cannot ${action} (${error?.message ?? stderr.split("\n")[0]}): ${remedy}`;
  }
  return undefined;
}
