#!/usr/bin/env bash
# Writes the image's files to TARGET, a folder or a .tar: Debian's essential packages, its Python, and failover with its
# run-time packages as constraints.txt pins them. Run it in the checkout: rootfs.sh PYTHON_WITH_PIP TARGET
set -euo pipefail
python=$1 target=$2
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
"${install[@]}" --python-version 3.11 --only-binary :all: --platform "manylinux_2_28_$(uname -m)" --platform "manylinux2014_$(uname -m)" \
  --require-hashes --constraint constraints.txt --requirement "$work/requirements.txt"
rm -rf "$work/site/bin"
mkdir "$work/source"
cp -rL failover pyproject.toml README.md LICENSE "$work/source"
"${install[@]}" --no-deps --build-constraint constraints.txt "$work/source"
rm -rf "$work/site/bin" "$work"/site/failover-*.dist-info/direct_url.json
find "$work/site/numpy" -type d -name tests -prune -exec rm -rf {} +
# Of AWS, failover calls Route 53, RDS and CloudWatch, and what gives it credentials.
find "$work/site/botocore/data" -mindepth 1 -maxdepth 1 -type d ! -name route53 ! -name rds ! -name cloudwatch ! -name sts ! -name 'sso*' ! -name signin -exec rm -rf {} +
printf '#!/usr/bin/python3\nfrom failover.cli.main import main\n\nmain()\n' >"$work/failover"
chmod 755 "$work/failover"

# The root is read-only, so Python cannot keep what it compiles. Only `failover validate` imports the package kubernetes.
site=/usr/local/lib/python3.11/dist-packages
mmdebstrap --quiet --variant=essential --include=python3,ca-certificates,libstdc++6 \
  --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/info/*' \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
  --dpkgopt='path-exclude=/usr/lib/*/gconv/*' --dpkgopt='path-exclude=/usr/share/zoneinfo/*' \
  --customize-hook="mkdir -p \"\$1$site\"" --customize-hook="sync-in $work/site $site" \
  --customize-hook="copy-in $work/failover /usr/local/bin" \
  --customize-hook="chroot \"\$1\" python3 -m compileall -q -j0 --invalidation-mode unchecked-hash -x /kubernetes/ $site" \
  --customize-hook='chroot "$1" python3 -B -c "import failover.controller.assembly, failover.store.etcd.store, google.cloud.dns, boto3"' \
  --customize-hook='echo failover:x:65532:65532::/var/lib/failover:/usr/sbin/nologin >>"$1/etc/passwd"; echo failover:x:65532: >>"$1/etc/group"' \
  --customize-hook='install -d -o 65532 -g 65532 -m 700 "$1/var/lib/failover"' \
  --customize-hook='find "$1" -xdev -type f -perm /6000 -exec chmod a-s {} +; : >"$1/etc/resolv.conf"; : >"$1/etc/hostname"' \
  bookworm "$target"
