name: Nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: nightly
jobs:
  test-long:
    strategy:
      fail-fast: false
      matrix:
        group: [long, nodes, seeds]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: debian:12
      # The tests mount file systems and create namespaces as root. --init reaps the processes that they kill.
      options: --privileged --init --shm-size 2g
    env:
      LANG: C.UTF-8
      XDG_CACHE_HOME: /var/cache
    steps:
      - name: Install the tools that the checkout and the tests need
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends build-essential bzip2 ca-certificates curl git jq npm procps python3-venv zstd
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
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
      - name: Keep the test servers between runs
        uses: actions/cache@v5
        with:
          path: /var/cache/failover
          key: nightly-${{ matrix.group }}-${{ hashFiles('tests/servers/**', 'tests/e2e/rig/**') }}
      - run: make test-long ONLY=${{ matrix.group }} RESULTS=build/results.json
