# Two commands set everything up on a fresh machine: `make torture` and `make test`.

BIN := .venv/bin
JOBS ?= $(shell n=$$(nproc 2>/dev/null || echo 2); echo $$((n < 8 ? n : 8)))
# Some tests wait for processes, not for the processor.
WORKERS = $(shell echo $$(($(JOBS) + 1)))
UV_COMPILE = $(BIN)/pip install --quiet uv && $(BIN)/uv pip compile pyproject.toml --quiet --all-extras --no-annotate \
	--no-emit-index-url
UV_EVERY_PYTHON := --universal --python-version 3.11 --upgrade
USUAL := not slow and not nightly
# What other versions of other packages say to each other is no error.
WARNED := -W default::DeprecationWarning
SHORT := --duration 350ms --settle 1300ms --clients 3 --rate 60 --keys 2

.DEFAULT_GOAL := help
.PHONY: help set-up lock torture test test-slow test-oldest test-newest check format docs real-bugs gate baseline bench nightly \
	power clean

help: ## print this
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## (.*)/  make \1\t\2/' | expand -t 20

set-up:
	@PYTHON="$(PYTHON)" .ci/set-up

lock: set-up ## take up the newest versions of all packages: renews constraints.txt, which `make` installs from
	@$(UV_COMPILE) $(UV_EVERY_PYTHON) --custom-compile-command 'make lock' --output-file constraints.txt

torture: set-up ## the main job: torture a real cluster, simulate schedules, write the report (about two minutes)
	@$(BIN)/torture run --duration 60s; run=$$?; echo; \
	[ $$run = 130 ] || $(BIN)/torture simulate --for 20s --lockstep 5; simulated=$$?; echo; \
	$(BIN)/python -m harness.commands.closing_words $$run $$simulated

test: set-up ## the tests (about five minutes on two cores)
	@$(BIN)/pytest -q -n $(WORKERS) --dist worksteal -m "$(USUAL)"

test-slow: set-up ## the slow tests: thousands of schedules, a thousand kills
	@$(BIN)/pytest -q -n $(WORKERS) --dist worksteal -m slow

check: set-up ## format, lint and types
	@$(BIN)/ruff format --check .
	@$(BIN)/ruff check .
	@$(BIN)/mypy

format: set-up ## format the code
	@$(BIN)/ruff format .
	@$(BIN)/ruff check --fix .

docs: set-up ## write the pages of the manual that follow from the code
	@$(BIN)/python -m harness.documents
	@$(BIN)/python -m benchmarks --no-run

real-bugs: set-up ## find a few known bugs of real systems again, if they are installed (about two minutes)
	@$(BIN)/torture matrix --systems --gate

gate: set-up ## compare this code with the baseline, in virtual time (about a minute)
	@$(BIN)/torture gate --jobs $(JOBS)

baseline: set-up ## make this code the baseline of the gate (about a minute); commit what it writes
	@$(BIN)/torture gate --write-baseline --jobs $(JOBS)

bench: set-up ## measure speed side by side with other systems (about ten minutes)
	@$(BIN)/python -c 'import paxos, pysyncobj' 2>/dev/null || \
		$(BIN)/pip install --quiet --disable-pip-version-check --editable '.[bench]' || \
		echo "some systems to compare with could not be installed; going on without them"
	@$(BIN)/python -m benchmarks

test-oldest: set-up ## the tests with the oldest versions of all packages that pyproject.toml allows
	@mkdir -p build && $(subst --all-extras,--extra dev,$(UV_COMPILE)) --resolution lowest-direct --only-binary :all: --python $(BIN)/python \
		--output-file build/oldest.txt
	@VENV=.venv-oldest CONSTRAINTS=build/oldest.txt PYTHON="$(PYTHON)" .ci/set-up
	@.venv-oldest/bin/python -m pytest -q -n $(WORKERS) --dist worksteal -m "$(USUAL)" $(WARNED)

test-newest: set-up ## the tests with the newest versions of all packages
	@mkdir -p build && $(UV_COMPILE) $(UV_EVERY_PYTHON) --output-file build/newest.txt
	@VENV=.venv-newest CONSTRAINTS=build/newest.txt PYTHON="$(PYTHON)" .ci/set-up
	@.venv-newest/bin/python -m pytest -q -n $(WORKERS) --dist worksteal -m "$(USUAL)" $(WARNED) --hypothesis-profile explore

nightly: test-oldest test-newest ## oldest and newest packages, every recorded planted bug again, 116,000 clean schedules (hours)
	@$(BIN)/pytest -q -m nightly
	@$(BIN)/torture matrix --gate --deep --jobs $(JOBS)
	@$(BIN)/torture simulate --runs 10000 --jobs $(JOBS) --seed "$$(date +%s)"
	@$(BIN)/torture simulate --runs 2000 --jobs $(JOBS) --seed "$$(date +%s)" --strategy sizes
	@$(BIN)/torture simulate --runs 3000 --jobs $(JOBS) --seed "$$(date +%s)" --strategy together
	@$(BIN)/torture simulate --runs 1000 --jobs $(JOBS) --seed "$$(date +%s)" --strategy heavy
	@$(BIN)/torture simulate --runs 100000 --jobs $(JOBS) --seed "$$(date +%s)" $(SHORT)

power: set-up ## events to a kill: the portfolio against a Jepsen-style nemesis, two ways (about two hours)
	@$(BIN)/torture matrix --power --write --budget 100 --trials 2 --jobs $(JOBS) --state store/power.jsonl

clean: ## remove the virtual environment and caches; runs in store/ stay
	rm -rf .venv .venv-oldest .venv-newest .mypy_cache .ruff_cache .pytest_cache .hypothesis build *.egg-info
