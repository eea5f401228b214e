# Shell functions that the scripts of this folder share. Sourced by bash, with `set -euo pipefail` on.
# shellcheck shell=bash

project_dir=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

say() { printf '== %s\n' "$*"; }
fail() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

# usage ARGUMENT: exits. Prints the script's first comment for --help, and an error for any other argument.
usage() {
  if [ "$1" = --help ] || [ "$1" = -h ]; then
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$project_dir/tools/${0##*/}"
    exit 0
  fi
  printf 'unknown argument: %s (see tools/%s --help)\n' "$1" "${0##*/}" >&2
  exit 64
}

# as_root COMMAND...: uses sudo if necessary.
as_root() {
  if [ "$(id -u)" -eq 0 ]; then
    "$@"
  elif command -v sudo > /dev/null; then
    sudo -- "$@"
  else
    fail "this needs root: $* (run it as root, or install sudo)"
  fi
}

# missing_packages [--with-tests|--for-release]: those in tools/packages that are not installed, one per line. The full
# tests include a release. Node.js and npm can also come from elsewhere.
missing_packages() {
  local name left_out='/^# only for tests/q'
  if [ "${1:-}" = --with-tests ]; then left_out='/^# only for a release/q'; fi
  if [ "${1:-}" = --with-tests ] && [ -n "${TALLYMESH_FULL_TESTS:-}" ]; then left_out=; fi
  if [ "${1:-}" = --for-release ]; then left_out='/^# only for tests/,/^# only for a release/d'; fi
  sed "$left_out" "$project_dir/tools/packages" | sed -e 's/#.*//' -e 's/[[:space:]]//g' -e '/^$/d' |
    while read -r name; do
      if [ "$name" = npm ] && command -v npm > /dev/null; then continue; fi
      [ "$(dpkg-query -W -f '${db:Status-Status}' "$name" 2> /dev/null)" = installed ] ||
        printf '%s\n' "$name"
    done
}

# install_packages [--with-tests|--for-release]: installs missing packages; needs no network if there are none.
install_packages() {
  local missing
  command -v dpkg-query > /dev/null ||
    fail "this script needs Debian 12; on other systems install the packages in tools/packages and use cmake"
  mapfile -t missing < <(missing_packages "$@")
  if [ "${#missing[@]}" -eq 0 ]; then return; fi
  say "installing ${missing[*]}"
  as_root apt-get update -qq -o Acquire::Languages=none
  as_root env DEBIAN_FRONTEND=noninteractive \
    apt-get install -y -qq --no-install-recommends "${missing[@]}" > /dev/null
}

# continue_as_owner SCRIPT ARGUMENT...: if root works in a directory of another user (sudo, a mounted
# directory), restarts the script as that user, so that no files of root are left there. Call it after
# install_packages.
continue_as_owner() {
  local owner group home
  owner=$(stat -c %u "$project_dir")
  group=$(stat -c %g "$project_dir")
  if [ "$(id -u)" -ne 0 ] || [ "$owner" -eq 0 ]; then
    [ -w "$project_dir" ] || fail "$project_dir is not writable; clone it again or use sudo"
    if [ -e "$project_dir/build" ] && [ ! -w "$project_dir/build" ]; then
      fail "$project_dir/build belongs to another user; remove it or use sudo"
    fi
    return 0
  fi
  if [ -d "$project_dir/build" ]; then
    find "$project_dir/build" ! -uid "$owner" -exec chown -h "$owner:$group" {} +
  fi
  home=$(getent passwd "$owner" | cut -d: -f6) || true
  # Without a home directory, caches go to the build directory.
  if [ ! -d "${home:-}" ]; then home=$project_dir/build; fi
  exec setpriv --reuid "$owner" --regid "$group" --clear-groups \
    env HOME="$home" USER="$(id -un "$owner" 2> /dev/null || printf '%s' "$owner")" "$@"
}

# Number of parallel compilers: one per core, each with 2.5 GiB of free memory.
build_jobs() {
  local cores slots
  cores=$(nproc)
  slots=$(awk '/^MemAvailable:/ { print int($2 / 2621440) }' /proc/meminfo)
  if [ "${slots:-1}" -lt 1 ]; then slots=1; fi
  printf '%d\n' "$((cores < slots ? cores : slots))"
}

# configure PRESET: configures build/PRESET, and prints nothing unless it fails.
configure() {
  local log=build/$1.configure.log
  cd "$project_dir" && mkdir -p build || return
  cmake --preset "$1" > "$log" 2>&1 || { cat "$log" >&2 && return 1; }
}

# build PRESET [TARGET...]: configures build/PRESET and builds the targets, or all.
build() {
  local preset=$1
  shift
  say "building $preset${*:+: $*}"
  configure "$preset" || return
  cmake --build --preset "$preset" --parallel "$(build_jobs)" ${1:+--target "$@"}
}
