#!/usr/bin/env bash
# Pushes a release to a registry, and reads it back: publish.sh HOST/PATH CHART.tgz IMAGE.oci.tar...
#   HOST/PATH:VERSION                  one tag for the images of linux/amd64 and linux/arm64
#   HOST/PATH/charts/failover:VERSION  the chart, with that tag as its default `image`
# VERSION is the chart's. The script logs in with REGISTRY_USER and REGISTRY_PASSWORD, and needs skopeo, helm and jq.
# It prints `image=NAME` and `chart=NAME` on success. A second run replaces both tags, so it completes a failed run.
set -euo pipefail
fail() { echo "$*" >&2; exit 1; }
(($# >= 3)) || fail "usage: publish.sh HOST/PATH CHART.tgz IMAGE.oci.tar..."
repository=${1,,} chart_archive=$2 # Registries accept only lower-case names, but GitHub allows capitals.
# skopeo would send a name without a host to Docker Hub.
[[ $repository =~ ^[^/]+[.:][^/]+(/[a-z0-9._-]+)+$ ]] || fail "$1 is not HOST/PATH, such as registry.example/failover"
[[ ${REGISTRY_USER:-} && ${REGISTRY_PASSWORD:-} ]] || fail "Set REGISTRY_USER and REGISTRY_PASSWORD."
for program in skopeo helm jq; do
  command -v $program >/dev/null || fail "$program is missing."
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
layout=$work/layout

# Prints the OCI descriptor of a manifest or an index: describe FILE MEDIA_TYPE
describe() {
  jq -n --arg mediaType "$2" --arg digest "sha256:$(sha256sum <"$1" | cut -c-64)" --argjson size "$(wc -c <"$1")" \
    '{$mediaType, $digest, $size}'
}

# Collect the images in one layout. An image's own configuration names its platform; the file's name does not count.
for archive in "${@:3}"; do
  skopeo copy --quiet "oci-archive:$archive" "oci:$layout:latest" || fail "$archive is not a readable OCI archive."
  platform=$(skopeo inspect --config "oci:$layout:latest" | jq -r '.os + "/" + .architecture')
  [[ $platform == linux/amd64 || $platform == linux/arm64 ]] || fail "$archive is for $platform, which is not released."
  architecture=${platform#linux/}
  [[ ! -e $work/$architecture.json ]] || fail "$archive is a second image for $platform."
  skopeo inspect --raw "oci:$layout:latest" >"$work/manifest"
  describe "$work/manifest" application/vnd.oci.image.manifest.v1+json |
    jq --arg architecture "$architecture" '.platform = {os: "linux", $architecture}' >"$work/$architecture.json"
done
for architecture in amd64 arm64; do
  [[ -e $work/$architecture.json ]] || fail "The image for linux/$architecture is missing."
done

# skopeo copies an index but cannot create it. Write the index as a blob, and make it the layout's only entry.
index_type=application/vnd.oci.image.index.v1+json
jq --slurp --arg mediaType $index_type '{schemaVersion: 2, $mediaType, manifests: .}' "$work"/{amd64,arm64}.json \
  >"$work/index"
cp "$work/index" "$layout/blobs/sha256/$(sha256sum <"$work/index" | cut -c-64)"
describe "$work/index" $index_type | jq '{schemaVersion: 2, manifests: [.]}' >"$layout/index.json"

version=$(helm show chart "$chart_archive" | sed -n 's/^version: //p')
image=$repository:$version chart=oci://$repository/charts/failover
tar -C "$work" -xzf "$chart_archive"
grep -q '^image: ' "$work/failover/values.yaml" || fail "$chart_archive has no value named image."
sed -i "s|^image: .*|image: $image|" "$work/failover/values.yaml"
helm package "$work/failover" --destination "$work" >/dev/null

# Both programs read the login from this file, which is removed at exit. printf is built in, so no command line shows
# the password.
export REGISTRY_AUTH_FILE=$work/auth.json HELM_REGISTRY_CONFIG=$work/auth.json
printf %s "$REGISTRY_PASSWORD" | skopeo login --username "$REGISTRY_USER" --password-stdin "${repository%%/*}" >&2

# The image goes first, so that a published chart never names a missing image. Each pull verifies every blob's digest.
copy=(skopeo copy --quiet --all --preserve-digests --retry-times 3)
"${copy[@]}" "oci:$layout" "docker://$image"
"${copy[@]}" "docker://$image" "dir:$work/pulled"
cmp -s "$work/index" "$work/pulled/manifest.json" || fail "The registry returns another image for $image."

helm push "$work/failover-$version.tgz" "${chart%/*}" >&2
helm pull "$chart" --version "$version" --destination "$work/pulled" >&2
cmp -s "$work"/{.,pulled}/"failover-$version.tgz" || fail "The registry returns another chart for $chart:$version."

echo "image=$image"
echo "chart=$chart:$version"
