#!/usr/bin/env bash
# Writes the image as an OCI layout, without a container engine: build.sh PYTHON LAYOUT IMAGE
set -euo pipefail
python=$1 layout=$2 image=$3
for program in mmdebstrap umoci strip; do
  command -v $program >/dev/null || { echo "$program is missing: apt-get install mmdebstrap umoci binutils" >&2; exit 1; }
done
command -v micromamba >/dev/null || { echo "micromamba is missing. It fetches the image's Python from conda-forge." >&2; exit 1; }
"$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' || { echo "Python 3.15 or newer is needed (set PYTHON=...)" >&2; exit 1; }
"$python" -c 'import ensurepip, venv' 2>/dev/null || { echo "$python lacks the module venv: install your system's package for it" >&2; exit 1; }
name=${image##*/} tag=latest
[[ $name == *:* ]] && tag=${name##*:}
[[ ! -e $layout || -e $layout/oci-layout ]] || { echo "$layout exists, and is no OCI layout" >&2; exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The build needs only pip, in the pinned version: older ones take no hashes from a file of constraints.
"$python" -m venv "$work/pip"
awk '/^[^ ]/ {pip = /^pip==/} pip' constraints.txt >"$work/pip.txt"
"$work/pip/bin/python" -m pip install --quiet --disable-pip-version-check --require-hashes --requirement "$work/pip.txt"

"$(dirname "$0")/rootfs.sh" "$work/pip/bin/python" "$work/rootfs.tar"
rm -rf "$layout"
mkdir -p "$(dirname "$layout")"
umoci init --layout "$layout"
umoci new --image "$layout:$tag"
umoci raw add-layer --image "$layout:$tag" "$work/rootfs.tar"
umoci config --image "$layout:$tag" --config.user 65532:65532 --config.entrypoint failover \
  --config.env PATH=/usr/local/bin:/usr/bin:/bin --config.env HOME=/var/lib/failover --config.env LANG=C.UTF-8
umoci gc --layout "$layout"
chmod -R a+rX "$layout" # umoci leaves the index readable by its owner alone
echo "$layout has the image, $(du -sm "$layout" | cut -f1) MiB. Push it:"
echo "  skopeo copy oci:$layout:$tag docker://$image"
