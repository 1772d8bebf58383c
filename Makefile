# Everything a developer or a newcomer does, by name. `make help` lists it.
SHELL := /bin/bash
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.installed
PYTEST_ARGS ?=
PYTEST = $(BIN)/python -m pytest -n auto --durations=20 --durations-min=5 $(PYTEST_ARGS)
PYTEST_ALONE = $(BIN)/python -m pytest --verbose -raP --durations=20 --durations-min=5 $(PYTEST_ARGS)
MINUTES ?=
ONLY ?=
RESULTS ?=
E2E_ARGS ?=
SEEDS ?= 1..1000
HOURS ?=
DATABASE_SEEDS ?= 9000001..9000030
DRILL_SEEDS ?= 8000001..8000030
# Few seeds with steps meet the rule `steps-first`, which their marks ask for.
STEP_SEEDS ?= 7000001..7000090
VOLUME_SEEDS ?= 6000001..6000030
UNFIXED := --unfixed tests/simulation/corpus/unfixed.txt $(if $(HOURS),,--strict)
FRESH ?= 2000
CASES ?= 2000
CRASH_ARGS ?=
OUTAGE_ARGS ?=
IMAGE ?= failover:0.5.0
# Tests start hundreds of programs. Without cached bytecode each would compile all of its modules again.
unexport PYTHONDONTWRITEBYTECODE
# These targets keep every core busy. Threads of numpy would only spin.
test test-slow test-long simulate simulate-fresh: export OPENBLAS_NUM_THREADS := 1

.DEFAULT_GOAL := help
.PHONY: help install image demo federation test test-all test-slow test-long test-servers e2e e2e-up e2e-shell e2e-down check docs bench simulate simulate-fresh crashpoints quality disasters outages schema kube-servers lock clean

help: # list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "  %-14s %s\n", $$1, $$2}'

install: $(STAMP) ## create .venv with pinned, hashed packages and the project itself

# The lock is complete, so pip resolves nothing. An old pip would look for the newest release of a package that is needed with an extra.
$(STAMP): pyproject.toml constraints.txt
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 15))' || { echo "Python 3.15 or newer is needed (set PYTHON=...)"; exit 1; }
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { echo "$(PYTHON) lacks the module venv: install your system's package for it"; exit 1; }
	$(BIN)/python -c 'import pip, sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null || $(PYTHON) -m venv --clear $(VENV)
	$(BIN)/python -m pip install --quiet --no-compile --no-deps --require-hashes -r constraints.txt
	PYTHONWARNINGS=ignore::UserWarning $(BIN)/python -m pip install --quiet --no-deps --no-build-isolation -e .
	$(BIN)/python -m pip check
	@touch $(STAMP)

image: ## the container image as an OCI layout in build/image, without a container engine (IMAGE=NAME:TAG)
	deploy/image/build.sh $(PYTHON) build/image '$(IMAGE)'

demo: $(STAMP) ## watch a partial failure, the clients' return and the loss of a region in the lab
	$(BIN)/failover lab run demo

federation: $(STAMP) # one application over many clusters, with kubectl as the witness (REAL=1: on real control planes)
	$(BIN)/python -m tests.federation $(if $(REAL),--real)

test: $(STAMP) ## the quick tests of every package, and one loss in the lab; needs no server and no root
	$(PYTEST) --suite quick

test-all: test test-slow ## also the tests with real servers and labs, as CI runs them

test-slow: test-servers # tests with real servers, labs, and tests that compute for long
	$(PYTEST) --suite slow

# With PYTEST_ARGS nothing is remembered, and one of the two runs may select no test, which pytest reports as 5.
test-long: export FAILOVER_REQUIRE_SERVERS := 1
test-long: $(STAMP) ## what does not fit into CI, with real nodes and 380 seeds (MINUTES=30: what has waited longest; MINUTES=0: what is due)
	$(if $(filter 0,$(MINUTES))$(filter seeds,$(ONLY)),,$(BIN)/python -m tests.servers.install --long)
ifeq ($(PYTEST_ARGS),)
	$(BIN)/python -m tests.rotation $(if $(MINUTES),--minutes '$(MINUTES)') $(if $(ONLY),--only '$(ONLY)') $(if $(RESULTS),--results '$(RESULTS)')
else
	$(if $(MINUTES)$(ONLY)$(RESULTS),$(error PYTEST_ARGS cannot be combined with MINUTES or ONLY or RESULTS))
	$(PYTEST) --suite long; long=$$?; $(PYTEST_ALONE) --suite nodes; [[ $$long$$? =~ ^(05|50|00)$$ ]]
endif

e2e: $(STAMP) ## the image on real nodes, judged by real clients; needs root (e2e-up, e2e-shell, e2e-down: that fleet by hand)
	$(BIN)/python -m tests.e2e fetch
	$(PYTEST_ALONE) tests/e2e

e2e-up: $(STAMP) # start that fleet and leave it running (E2E_ARGS=--bare: without application and failover)
	$(BIN)/python -m tests.e2e up $(E2E_ARGS)

e2e-shell: $(STAMP) # a shell inside the running fleet, with failover, kubectl and dig
	@$(BIN)/python -m tests.e2e shell

e2e-down: $(STAMP) # end the running fleet
	$(BIN)/python -m tests.e2e down

test-servers: $(STAMP) # as root, installs the Debian packages of the server tiers; says which tiers can run
	$(BIN)/python -m tests.servers.install

check: $(STAMP) docs ## ruff, mypy strict, import layers, the manual's links; the schema and the tables in docs/ are current
	$(BIN)/ruff check failover tests
	$(BIN)/ruff format --check failover tests
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/python -m failover.policy.schema --check policies/failover.schema.json
	$(BIN)/python -m tests.project.generated_docs --check

docs: $(STAMP) ## the manual as a site with search, in build/site; fails on a broken link or anchor
	NO_MKDOCS_2_WARNING=1 $(BIN)/python -m mkdocs build

bench: $(STAMP) ## measure what the README claims; exit 1 when a figure is missed
	$(BIN)/python -m tests.benchmarks

simulate: $(STAMP) ## the controller in simulated worlds under faults, 1,000 seeds (SEEDS=A..B for others, HOURS=N for worlds that last; simulate-fresh: new seeds)
	$(BIN)/failover simulate --seeds $(SEEDS) $(UNFIXED) $(if $(HOURS),--hours $(HOURS),--marks --digests build/seeds.txt)
	$(if $(HOURS),,PYTHONHASHSEED=4711 $(BIN)/python -m tests.simulation.replay build/seeds.txt)
	$(if $(HOURS),,$(BIN)/failover simulate --seeds $(DATABASE_SEEDS) $(UNFIXED) --marks)
	$(if $(HOURS),,$(BIN)/failover simulate --seeds $(DRILL_SEEDS) $(UNFIXED))
	$(if $(HOURS),,$(BIN)/failover simulate --seeds $(STEP_SEEDS) $(UNFIXED) --marks)
	$(if $(HOURS),,$(BIN)/failover simulate --seeds $(VOLUME_SEEDS) $(UNFIXED) --marks)

simulate-fresh: $(STAMP) # seeds that nobody has played: the first follows from the commit's hash (FRESH=N of them: 15 % with a database, 5 % with drills; then a tenth as many with two faults)
	hash=$$((0x$$(git rev-parse HEAD | cut -c1-7))); failed=0; \
	play() { $(BIN)/failover simulate --seeds $$1..$$(($$1 + ($(FRESH) * $$2 + 99) / 100 - 1)) $$3 || failed=1; }; \
	play $$((hash + 10000000)) 80; play $$((hash % 500000 + 9100000)) 15; play $$((hash % 500000 + 8100000)) 5; \
	play $$((hash + 300000000)) 10 --fault-count=2; exit $$failed

crashpoints: $(STAMP) # kill, freeze and follow a real controller at every point, hours (CRASH_ARGS="--kinds --variant stop")
	$(BIN)/python -m tests.crashpoints $(CRASH_ARGS)

quality: $(STAMP) ## detection quality: false alarms, detection times, gray failures, as a table and a picture
	$(BIN)/python -m tests.quality

disasters: $(STAMP) ## disasters in which more than one thing breaks: what clients lose, and how soon they are served again
	$(BIN)/python -m tests.disasters --random $(CASES)

outages: $(STAMP) ## the shapes of real outages: how many of the avoidable failed requests are avoided (OUTAGE_ARGS="07 --tell")
	$(BIN)/python -m tests.outages $(OUTAGE_ARGS)

kube-servers: $(STAMP) # build the real Kubernetes servers once into the cache
	$(BIN)/python -m tests.servers.kubernetes.build

schema: $(STAMP) ## write the JSON Schema of the policy documents, the tables in docs/ that come from the code, and the lists of packed files
	$(BIN)/python -m failover.policy.schema policies/failover.schema.json
	$(BIN)/python -m tests.project.generated_docs
	$(BIN)/python -m tests.project.packed_files

lock: # pin every package anew, with hashes
	$(BIN)/pip-compile --quiet --upgrade --extra dev --generate-hashes --allow-unsafe --strip-extras \
	  --no-emit-index-url --no-emit-trusted-host --no-emit-find-links --no-header --output-file constraints.txt pyproject.toml

clean: # remove what the targets made (not the cache of the Kubernetes servers)
	rm -rf $(VENV) build dist *.egg-info .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .hypothesis
