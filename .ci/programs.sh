# Installs the programs that the checks use. Sourced by .ci/run.

install_programs() {
  local missing=()
  command -v redis-server >/dev/null || missing+=(redis-server)
  command -v redis-benchmark >/dev/null || missing+=(redis-tools)
  command -v strace >/dev/null || missing+=(strace)
  command -v faketime >/dev/null || missing+=(faketime)
  command -v promtool >/dev/null || missing+=(prometheus)
  command -v mkfs.ext4 >/dev/null || missing+=(e2fsprogs)
  command -v mkfs.btrfs >/dev/null || missing+=(btrfs-progs)
  command -v openssl >/dev/null || missing+=(openssl)
  command -v python3 >/dev/null || missing+=(python3)
  [[ $(ldconfig -p) == *libatomic* ]] || missing+=(libatomic1)
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}"
}

# `npm test` needs none of these programs, so they are installed while it runs.
install_later_programs() {
  local missing=()
  command -v chromium >/dev/null || missing+=(chromium)
  ls /usr/lib/postgresql/*/bin/initdb &>/dev/null || missing+=(postgresql)
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}" || return
  bash .ci/fetch-nats "$work/nats" || return
  ! is_planned runtimes || bash .ci/fetch-wine "$work/wine"
}

install_packages() {
  local missing=("$@")
  if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
    echo "install ${missing[*]}, or run this script as root on Debian"
    return 1
  fi
  # Debian starts a service on installation unless this script exits with 101. The tests start their own servers.
  local policy=/usr/sbin/policy-rc.d made='' status=0
  if [ ! -e $policy ]; then
    printf '#!/bin/sh\nexit 101\n' >$policy
    chmod +x $policy
    made=yes
  fi
  export DEBIAN_FRONTEND=noninteractive
  local apt=(apt-get -o Acquire::Retries=3)
  if "${apt[@]}" update -qq && "${apt[@]}" install -y -qq --no-install-recommends "${missing[@]}" >/dev/null; then
    echo "installed ${missing[*]}"
  else
    echo "could not install ${missing[*]}"
    status=1
  fi
  [ -z "$made" ] || rm -f $policy
  return $status
}
