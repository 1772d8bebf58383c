name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:12
      # The tests mount file systems and create namespaces as root. --init reaps the processes that they kill.
      options: --privileged --init --shm-size 2g
    env:
      LANG: C.UTF-8
      XDG_CACHE_HOME: /var/cache
    steps:
      - name: Install the tools that the checkout and .ci/run need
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
          key: servers-${{ hashFiles('tests/servers/**') }}
      - run: .ci/run
  macos-client:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: make install
      - run: .venv/bin/failover --help
      - name: Test the client, without a lab or a server
        run: >-
          .venv/bin/pytest --suite quick tests/cli/test_client.py tests/cli/test_client_file.py
          tests/cli/test_install_plan.py tests/cli/test_install_waits.py tests/cli/test_plans.py
          tests/cli/test_status_screen.py tests/lab/test_loopback.py
