#!/usr/bin/env bash
# Writes the image's files to TARGET, a folder or a .tar: Debian's essential packages, conda-forge's Python, and failover with its
# run-time packages as constraints.txt pins them, less the files that failover never loads. It fails unless check.py
# passes inside the result. Run it in the checkout: rootfs.sh PYTHON_WITH_PIP TARGET
set -euo pipefail
python=$1 target=$2 here=$(dirname "$0")
version=$(cat .python-version) prefix=/opt/python
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
umask 022

"$python" - >"$work/requirements.txt" <<'END'
import tomllib
project = tomllib.load(open("pyproject.toml", "rb"))["project"]
extras = [project["optional-dependencies"][name] for name in ("apprise", "azure", "cloudflare")]
print(*project["dependencies"], *(one for extra in extras for one in extra), sep="\n")
END
install=("$python" -m pip install --quiet --no-compile --root-user-action ignore --target "$work/site")
"${install[@]}" --python-version "$version" --only-binary :all: --platform "manylinux_2_28_$(uname -m)" --platform "manylinux2014_$(uname -m)" \
  --require-hashes --constraint constraints.txt --requirement "$work/requirements.txt"
rm -rf "$work/site/bin"
"${install[@]}" --no-deps --build-constraint constraints.txt . # only the files in failover/shipped/files.txt
rm -rf "$work/site/bin" "$work"/site/failover-*.dist-info/direct_url.json
"$here/prune-packages.sh" "$work/site"
# The controller's worker processes import this script, and must not become controllers themselves.
printf '#!/usr/bin/python3\nfrom failover.cli.main import main\n\nif __name__ == "__main__":\n    main()\n' >"$work/failover"
chmod 755 "$work/failover"
install -m 644 "$here/finish.sh" "$here/check.py" "$work"

micromamba create --yes --quiet --no-rc --always-copy --prefix "$work/python" --relocate-prefix $prefix \
  --override-channels --channel conda-forge "python=$version"
"$here/prune-python.sh" "$work/python"

# The hook merged-usr avoids the package usrmerge, which needs all of Perl. The check runs last, as the image's user.
site=$prefix/lib/python$version/site-packages
mmdebstrap --quiet --variant=essential --include=ca-certificates,netbase,libstdc++6 --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr \
  --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/info/*' \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
  --dpkgopt='path-exclude=/usr/lib/*/gconv/*' --dpkgopt='path-exclude=/usr/share/zoneinfo/*' \
  --customize-hook="mkdir -p \"\$1$site\"" --customize-hook="sync-in $work/python $prefix" \
  --customize-hook="sync-in $work/site $site" --customize-hook="ln -s $prefix/bin/python3 \"\$1/usr/bin/python3\"" \
  --customize-hook="copy-in $work/failover /usr/local/bin" \
  --customize-hook="copy-in $work/finish.sh $work/check.py /tmp" \
  --customize-hook="chroot \"\$1\" sh /tmp/finish.sh $site" \
  --customize-hook='chroot --userspec=65532:65532 "$1" env -i LANG=C.UTF-8 /usr/bin/python3 -B /tmp/check.py' \
  --customize-hook='rm "$1/tmp/finish.sh" "$1/tmp/check.py"' \
  bookworm "$target"
