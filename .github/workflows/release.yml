name: Release
on:
  push:
    tags: ["v*"]
permissions: {}
concurrency:
  group: release-${{ github.ref }}
env:
  HELM_PACKAGE: kubernetes-helm=4.2
jobs:
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    container: debian:12
    steps:
      - name: Install the build tools
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends bzip2 ca-certificates git make
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag names the package's version
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -Fx "version = \"$version\"" pyproject.toml ||
            { echo "pyproject.toml does not have version $version"; exit 1; }
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install Python
        run: |
          micromamba create --yes --quiet --prefix /opt/python \
            --override-channels --channel conda-forge "python=$(cat .python-version)"
          echo /opt/python/bin >>"$GITHUB_PATH"
      - name: Build the wheel
        run: |
          make install
          .venv/bin/python -m pip wheel --no-deps --no-build-isolation --wheel-dir dist .
      - name: Build the chart
        run: |
          micromamba create --yes --quiet --prefix "$RUNNER_TEMP/helm" \
            --override-channels --channel conda-forge "$HELM_PACKAGE"
          .venv/bin/failover unpack chart "$RUNNER_TEMP/chart"
          "$RUNNER_TEMP/helm/bin/helm" package "$RUNNER_TEMP/chart" --destination dist
      - uses: actions/upload-artifact@v6
        with:
          name: dist-package
          path: dist
          if-no-files-found: error
          overwrite: true # A repeated job replaces its earlier files.
  image:
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    permissions:
      contents: read
    container:
      image: debian:12
      options: --privileged # mmdebstrap mounts /proc and /dev in the image's file system
    steps:
      - name: Install the build tools
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends binutils bzip2 ca-certificates git make mmdebstrap umoci
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install Python
        run: |
          micromamba create --yes --quiet --prefix /opt/python \
            --override-channels --channel conda-forge "python=$(cat .python-version)"
          echo /opt/python/bin >>"$GITHUB_PATH"
      - name: Build the image for the runner's architecture
        run: |
          version=${GITHUB_REF_NAME#v}
          make image IMAGE="failover:$version"
          mkdir -p dist
          tar -C build/image -cf "dist/failover-$version-$(dpkg --print-architecture).oci.tar" .
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.architecture }}
          path: dist
          if-no-files-found: error
          overwrite: true
  publish:
    needs: [package, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    container: debian:12 # has the skopeo that tests/image/test_publish.py uses
    outputs:
      image: ${{ steps.push.outputs.image }}
      chart: ${{ steps.push.outputs.chart }}
    steps:
      - name: Install the tools
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends bzip2 ca-certificates git jq skopeo
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install Helm
        run: |
          micromamba create --yes --quiet --prefix "$RUNNER_TEMP/helm" \
            --override-channels --channel conda-forge "$HELM_PACKAGE"
          ln -s "$RUNNER_TEMP/helm/bin/helm" /usr/local/bin/helm
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          merge-multiple: true
          path: dist
      - name: Push the image and the chart, and read them back
        id: push
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
        run: |
          deploy/image/publish.sh "ghcr.io/$GITHUB_REPOSITORY" \
            "dist/failover-${GITHUB_REF_NAME#v}.tgz" dist/*.oci.tar >>"$GITHUB_OUTPUT"
  release:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          merge-multiple: true
          path: dist
      - name: Write the checksums
        working-directory: dist
        run: sha256sum failover-* >SHA256SUMS
      - name: Attach the files to the tag's release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          IMAGE: ${{ needs.publish.outputs.image }}
          CHART: ${{ needs.publish.outputs.chart }}
        run: |
          tag=$GITHUB_REF_NAME
          if gh release view "$tag" >/dev/null 2>&1; then
            gh release upload "$tag" dist/* --clobber
          else
            gh release create "$tag" dist/* --verify-tag --title "$tag" --notes-file - <<END
          Read the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$tag/CHANGELOG.md) before you upgrade.

          * Image for amd64 and arm64: \`$IMAGE\`
          * Helm chart: \`$CHART\`
          END
          fi
