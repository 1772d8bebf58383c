#!/bin/sh
# Runs inside the image, once everything is installed: finish.sh FOLDER_OF_PACKAGES
set -eu
cd "$1"

# The root is read-only, so Python cannot keep what it compiles at run time.
compile="python3 -m compileall -q -j0 --invalidation-mode unchecked-hash"
# These folders are generated API classes and tables, and ship as bytecode without docstrings. A traceback through them has
# files and line numbers, but no source lines. All other sources stay.
tables="kubernetes/client cloudflare/resources cloudflare/types pygments/lexers pyasn1_modules"
for folder in $tables; do
  $compile -b -o 2 "$PWD/$folder"
  find "$folder" -name '*.py' -delete
done
$compile "$(dirname "$PWD")" # with the standard library

echo failover:x:65532:65532::/var/lib/failover:/usr/bin/false >>/etc/passwd
echo failover:x:65532: >>/etc/group
install -d -o 65532 -g 65532 -m 700 /var/lib/failover

# Nobody logs in to the image or installs Debian packages in it. dpkg removes these, so that its database, which
# vulnerability scanners read, stays true. The shells, coreutils, tar and update-ca-certificates stay.
remove="dpkg --purge --force-depends --force-remove-essential --force-remove-protected"
for packages in "login libpam-runtime libpam-modules libpam-modules-bin" \
  "init-system-helpers sysvinit-utils ncurses-bin libdb5.3" debconf perl-base; do
  # shellcheck disable=SC2086
  said=$(DEBIAN_FRONTEND=noninteractive $remove $packages 2>&1) || { echo "$said" >&2; exit 1; }
done
rm -rf /var/cache/debconf /var/lib/dpkg/*-old /usr/share/bash-completion /usr/share/lintian

find / -xdev -path /dev -prune -o -type f -perm /6000 -exec chmod a-s {} +
: >/etc/resolv.conf
: >/etc/hostname
