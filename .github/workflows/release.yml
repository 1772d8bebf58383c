name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: debian:12
      options: --privileged # mmdebstrap mounts /proc and /dev in the image's file system
    steps:
      - name: Install the build tools
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends bzip2 ca-certificates git make mmdebstrap python3-venv umoci
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag names the package's version
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -Fx "version = \"$version\"" pyproject.toml || { echo "pyproject.toml does not have version $version"; exit 1; }
          echo "RELEASE=$version" >>"$GITHUB_ENV"
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Build the wheel
        run: |
          make install
          .venv/bin/python -m pip wheel --no-deps --no-build-isolation --wheel-dir dist .
      - name: Build the image
        run: |
          make image IMAGE="failover:$RELEASE"
          tar -C build/image -cf "dist/failover-$RELEASE-amd64.oci.tar" .
      - name: Build the chart
        run: |
          micromamba create --yes --quiet --prefix "$RUNNER_TEMP/helm" --override-channels --channel conda-forge kubernetes-helm=4.2
          .venv/bin/failover unpack chart "$RUNNER_TEMP/chart"
          "$RUNNER_TEMP/helm/bin/helm" package "$RUNNER_TEMP/chart" --destination dist
      - name: Write the checksums
        working-directory: dist
        run: sha256sum failover-* >SHA256SUMS
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist
          if-no-files-found: error
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist
      - name: Attach the files to the tag's release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          tag=$GITHUB_REF_NAME
          if gh release view "$tag" >/dev/null 2>&1; then
            gh release upload "$tag" dist/* --clobber
          else
            gh release create "$tag" dist/* --verify-tag --title "$tag" \
              --notes "Read the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$tag/CHANGELOG.md) before you upgrade."
          fi
