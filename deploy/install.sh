#!/bin/sh
# Installs Creel from the folder of a release, after it has checked the signature and the checksum.
set -eu

# `npm run release` fills these in.
url=''
key=''

usage() {
  cat <<'END'
Usage: install.sh [--prefix DIR]   installs the client, on Linux or macOS, for Node 20.19 or newer
                                   (default: in ~/.local, or for root in /usr/local)
       install.sh --node           makes this Linux machine a node; needs root

CREEL_RELEASE_URL and CREEL_RELEASE_KEY replace the release's own address and public key.
END
}

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

has() { command -v "$1" >/dev/null; }

download() {
  if has curl; then
    curl --fail --silent --show-error --location --connect-timeout 60 --speed-time 60 --output "$work/$1" "$url/$1"
  else
    wget -q -T 60 -O "$work/$1" "$url/$1"
  fi || fail "cannot download $url/$1"
}

# Minimal RHEL has no tar.
require_tar() {
  for program in tar gzip; do
    has $program || { [ "$(id -u)" = 0 ] && has dnf && dnf -qy install $program; } || fail "$program is needed: install it"
  done
}

open_release() {
  [ -n "$url" ] || fail "this release has no address: set CREEL_RELEASE_URL to that of its folder"
  [ -n "$key" ] || fail "this script has no key: use that of a release, or set CREEL_RELEASE_KEY to its publisher's public key"
  case $key in *" "*) ;; *) fail "CREEL_RELEASE_KEY takes the key's text, as in \"ssh-ed25519 AAAA…\"" ;; esac
  has curl || has wget || fail "curl or wget is needed: install one"
  has ssh-keygen || fail "ssh-keygen is needed to check the signature: install OpenSSH's client, 8.1 or newer"
  work=$(mktemp -d /var/tmp/creel-install.XXXXXX)
  trap 'rm -f "$work"/*; rmdir "$work"' EXIT
  trap 'exit 1' HUP INT TERM
  # apt reads the package as a user of its own.
  chmod 755 "$work"
  download SHA256SUMS
  grep -Eq '^[0-9a-f]{64}  ' "$work/SHA256SUMS" || fail "$url/SHA256SUMS is no list of checksums: is this the address of a release?"
  download SHA256SUMS.sig
  echo "creel $key" >"$work/signers"
  ssh-keygen -Y verify -f "$work/signers" -I creel -n creel-release -s "$work/SHA256SUMS.sig" <"$work/SHA256SUMS" >/dev/null 2>&1 ||
    fail "the signature of $url/SHA256SUMS is wrong: the file was changed, or signed with another key than $key"
}

# Downloads and checks the file whose name matches $1, and sets `package` to its path. $2 says what it is.
fetch() {
  line=$(grep -E -m 1 "^[0-9a-f]{64}  $1\$" "$work/SHA256SUMS") || fail "the release at $url has no $2"
  name=${line#*  }
  package=$work/$name
  echo "Downloading $name"
  download "$name"
  if has sha256sum; then sum=$(sha256sum <"$package"); else sum=$(shasum -a 256 <"$package"); fi
  [ "${sum%% *}" = "${line%% *}" ] ||
    fail "the checksum of $url/$name is wrong: the file was damaged, or changed after the release was signed"
}

install_client() {
  node -e 'const [major, minor] = process.versions.node.split(".").map(Number); process.exit(major * 100 + minor < 2019 ? 1 : 0)' 2>/dev/null ||
    fail "the client needs Node 20.19 or newer: install it, and run this again"
  case $prefix in /*) ;; *) prefix=$PWD/$prefix ;; esac
  prefix=${prefix%/}
  root=$prefix/lib/creel-client
  link=$prefix/bin/creel
  if [ -e "$link" ] && [ "$(readlink "$link")" != "$root/build/creel/main.cjs" ]; then
    fail "$link exists, and is not from this script: remove that installation, or choose another --prefix"
  fi
  require_tar
  open_release
  fetch 'creel-client-[[:alnum:].+-]+\.tgz' client
  mkdir -p "$root" "$prefix/bin"
  tar -xzf "$package" -C "$root" --strip-components=1
  # The client takes the packages for machines from where it came from itself.
  node -e 'const [file, url, key] = process.argv.slice(1); fs.writeFileSync(file, JSON.stringify({ url, key }))' "$root/release.json" "$url" "$key"
  chmod 755 "$root/build/creel/main.cjs"
  ln -sf "$root/build/creel/main.cjs" "$link"
  echo "$("$link" --version) is installed as $link."
  [ "$(command -v creel)" = "$link" ] || echo "Put $prefix/bin first in your PATH to run it as creel."
}

install_node() {
  [ "$(uname -s)" = Linux ] || fail "nodes need Linux: without --node, this installs the client"
  [ "$(id -u)" = 0 ] || fail "--node needs root: run it with sudo"
  [ -d /run/systemd/system ] || fail "this machine does not run systemd: use a system that does, such as Debian 12 or Ubuntu 22.04"
  case $(uname -m) in
  x86_64) architecture=amd64 ;;
  aarch64) architecture=arm64 ;;
  *) architecture=$(uname -m) ;;
  esac
  # A Debian package that was removed leaves a link to /dev/null in the unit's place.
  if [ -e /opt/creel ] || [ -f /etc/systemd/system/creeld.service ]; then
    fail "Creel is installed here from an archive or a checkout: upgrade it with creel cluster upgrade"
  fi
  if has apt-get; then kind=deb; else kind=tgz; fi
  [ $kind = deb ] || require_tar
  open_release
  fetch "creel_[[:alnum:].+-]+_$architecture\\.$kind" ".$kind for $architecture"
  if [ $kind = deb ]; then
    export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
    # An installation that was killed leaves apt refusing all work.
    [ -z "$(ls /var/lib/dpkg/updates)" ] || dpkg --configure --pending || true
    apt-get -qq update || echo "apt could not update its lists; going on with those it has." >&2
    apt-get -qy -o DPkg::Lock::Timeout=600 install --no-remove "$package"
  else
    staged=$(mktemp -d /opt/creel.XXXXXX)
    chmod 755 "$staged"
    tar -xzf "$package" -C "$staged" --strip-components=1 --no-same-owner
    "$staged/build/native/node" --version >/dev/null ||
      fail "Creel needs glibc 2.34 or newer, and libatomic: install what is missing, remove $staged, and run this again"
    mv "$staged" /opt/creel
    /opt/creel/bin/creeld-setup install
  fi
  echo "Creel is installed. creel doctor checks this machine."
}

main() {
  url=${CREEL_RELEASE_URL:-$url}
  url=${url%/}
  key=${CREEL_RELEASE_KEY:-$key}
  umask 022
  if [ "$(id -u)" = 0 ]; then prefix=/usr/local; else prefix=$HOME/.local; fi
  case "$# ${1:-}" in
  "0 ") install_client ;;
  "2 --prefix") prefix=$2 && install_client ;;
  "1 --prefix="*) prefix=${1#*=} && install_client ;;
  "1 --node") install_node ;;
  "1 --help") usage ;;
  *) usage >&2 && exit 1 ;;
  esac
}

# Last and in braces, so that a script that arrives in part does nothing. It may come by standard input, which apt must not read.
{ main "$@" </dev/null; }
