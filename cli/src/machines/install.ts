import { stopSharing } from "../ssh/process.ts";
import { quote } from "../ssh/target.ts";
import { DIGEST_FILE, INSTALL_MS, LOCK, type MachineFacts } from "./facts.ts";
import { FIND_ROOT, type Machine } from "./machine.ts";
import type { Package } from "./package.ts";
import type { Report } from "./progress.ts";

/** The default installation directory for the .tgz package. */
const ARCHIVE_ROOT = "/opt/creel";

const ACQUIRE_LOCK = `exec 9>${LOCK}; flock 9`;
/** `add` installs packages with apt or dnf. It removes none, and restarts no other service. */
const DEFINE_ADD = `
  export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
  apt_install() { apt-get -qy -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=0 install --no-remove "$@"; }
  add() {
    if ! command -v apt-get >/dev/null; then dnf -qy install "$@"; return; fi
    apt_install "$@" >/dev/null 2>&1 && return
    # An earlier installation was cut off, or apt has no lists yet.
    dpkg --configure --pending || true
    # A new machine fetches its lists by itself, and apt does not wait for that lock.
    for _ in $(seq 60); do
      apt-get -q -o Acquire::Retries=0 update 2>&1 | grep 'Could not get lock' >/dev/null || break
      sleep 5
    done
    apt_install "$@"
  }`;

const INSTALL = {
  deb: (): string => `add --reinstall --no-install-recommends "$dir/creel.deb"`,
  tgz: (root: string): string => `
    root=${quote(root || ARCHIVE_ROOT)}
    # rm would go on into a folder that is mounted below.
    mount=$(cut -d' ' -f5 /proc/self/mountinfo | sed 's/\\\\040/ /g; s,$,/,' |
      grep -F -e "$root/" -e "$root.new/" -e "$root.old/" || true)
    [ -z "$mount" ] || { echo "unmount $mount"; exit 1; }
    for program in tar gzip; do command -v $program >/dev/null || add $program; done
    rm -rf "$root.new" "$root.old"; mkdir -p "$root.new"
    tar -xzf "$dir/creel.tgz" -C "$root.new" --strip-components=1 --no-same-owner
    "$root.new/build/native/node" --version 2>/dev/null || add libatomic1 || add libatomic
    "$root.new/build/native/node" --version
    [ ! -e "$root" ] || mv "$root" "$root.old"
    mv "$root.new" "$root"; rm -rf "$root.old"
    "$root/bin/creeld-setup" install`,
};

/** Uploads and installs a package. After the upload, the installation continues even if the client disconnects. */
export async function install(
  machine: Machine,
  facts: MachineFacts,
  pack: Package,
  report: Report,
): Promise<void> {
  const script = `${DEFINE_ADD}
    dir=$(mktemp -d /var/tmp/creel-package.XXXXXX); trap 'rm -f "$dir"/creel.*; rmdir "$dir"' EXIT; chmod 755 "$dir"
    cat > "$dir/creel.${pack.kind}"
    echo "${pack.digest}  $dir/creel.${pack.kind}" | sha256sum --check --quiet
    ${ACQUIRE_LOCK}
    running() { systemctl show --property MainPID --value creeld.service 2>/dev/null || echo 0; }
    before=$(running)
    rm -f ${DIGEST_FILE}
    ${INSTALL[pack.kind](facts.root)}
    # A system may forbid packages to start services.
    [ "$(running)" = "$before" ] && verb=restart || verb=start
    systemctl $verb creeld.service || { journalctl -q -u creeld -o cat -n 200 | grep '^creeld: ' | tail -n 1; exit 1; }
    mkdir -p "$(dirname ${DIGEST_FILE})"; echo ${pack.digest} > ${DIGEST_FILE}`;
  await machine.run("install Creel", script, {
    input: pack.data,
    timeoutMs: INSTALL_MS,
    onSent: (share) =>
      share < 1
        ? report("uploading the package", `${Math.floor(share * 100)}%`)
        : report(`installing Creel ${pack.version}`),
  });
}

/** External programs, each with the feature that needs it. */
const PROGRAMS = { restic: "backups", rsync: "volume moves" };

/** Installs the programs that Creel recommends, and lets the user reach creeld. Returns warnings. */
export async function prepareSystem(machine: Machine, { user }: MachineFacts): Promise<string[]> {
  const script = `${DEFINE_ADD}
    ${ACQUIRE_LOCK}
    ${user ? `usermod --append --groups creel ${quote(user)}` : ""}
    case " $LOGIN_GROUPS " in *" $(getent group creel | cut -d: -f3) "*) ;; *) echo "new group" ;; esac
    [ -e /etc/ssl/certs/ca-certificates.crt ] || [ -e /etc/pki/tls/cert.pem ] || add ca-certificates || true
    ${FIND_ROOT}
    for program in ${Object.keys(PROGRAMS).join(" ")}; do
      [ -x "$root/build/native/$program" ] || command -v $program >/dev/null || add $program || echo "missing $program"
    done`;
  const lines = (await machine.run("prepare the system", script, { timeoutMs: INSTALL_MS })).split("\n");
  // A shared SSH connection retains the groups from its login.
  if (user && lines.includes("new group")) await stopSharing(machine.target);
  return Object.entries(PROGRAMS)
    .filter(([program]) => lines.includes(`missing ${program}`))
    .map(
      ([program, use]) => `${program} could not be installed on ${machine.name}: install it there for ${use}`,
    );
}
