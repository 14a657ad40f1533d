.DEFAULT_GOAL := help
.NOTPARALLEL:
# The tests start many Python processes, which would each recompile everything they import.
unexport PYTHONDONTWRITEBYTECODE
# tests/setup.sh installs programs here if the system has no suitable version.
CACHE := $(or $(SEATWARDEN_TEST_CACHE),$(HOME)/.cache/seatwarden)
export PATH := $(CACHE)/node/bin:$(PATH)

# Each pytest worker runs its own RabbitMQ node. Many tests mostly wait, so three suit two cores.
JOBS ?= 3
PARALLEL := --numprocesses $(JOBS) --dist worksteal
PYTEST := .venv/bin/pytest $(PARALLEL)
# Only test-all runs the slow tests, apart from one case of each kind.
QUICK := -m "smoke or not slow"
INSTALL := .venv/bin/uv pip install --quiet --python .venv
COMPILE := .venv/bin/uv pip compile --quiet --universal --python-version 3.15 --generate-hashes \
	--no-emit-index-url --custom-compile-command "make lock"

.PHONY: help demo dev reference test extended properties explore test-all all-main all-chaos all-old-broker all-old-chaos clients deployment alerts browser chaos sim fuzz bench lint audit lock readme diagrams schemas clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-11s %s\n", $$1, $$2 }' Makefile

demo: .venv/demo ## Play the demo; needs only Python (ARGS=--console adds the web console)
	@.venv/bin/seatwarden demo $(ARGS)

# With CI=true, setup.sh fails if it cannot install something.
dev: .venv/demo ## Run the service for your own backend, installing RabbitMQ if necessary
	@CI=true tests/setup.sh rabbitmq >&2
	@.venv/bin/seatwarden dev $(ARGS)

reference: .venv/demo ## Run the reference backend, installing RabbitMQ and Node.js if necessary
	@CI=true tests/setup.sh rabbitmq node >&2
	@cd tests/reference && npm ci --no-audit --no-fund --loglevel=error >&2 && \
		PATH="$(CURDIR)/.venv/bin:$$PATH" node run.js $(ARGS)

test: .venv/ready ## Run the fast tests, installing RabbitMQ, PostgreSQL and SQLite if necessary
	@tests/setup.sh rabbitmq postgresql sqlite
	$(PYTEST) -m "not extended and not slow" tests/integration tests/unit $(ARGS)

extended: .venv/ready ## Run the unit and integration tests that try many variants or start many processes
	@tests/setup.sh rabbitmq postgresql sqlite
	$(PYTEST) -m "extended and not slow" tests/integration tests/unit $(ARGS)

properties: .venv/ready ## Run the property tests and the simulations; needs no servers
	$(PYTEST) $(QUICK) tests/simulation tests/property $(ARGS)

explore: .venv/ready ## Run the property tests on new examples (EXAMPLES=n each); needs no servers
	@SEATWARDEN_EXAMPLES=$(or $(EXAMPLES),1000) $(PYTEST) --verbose -m hypothesis \
		tests/simulation tests/property tests/unit $(ARGS) || { \
		echo "To repeat a failure here, run: make explore ARGS=--last-failed"; \
		echo "Elsewhere, add the @reproduce_failure line above to its test, and run: make explore ARGS='-k NAME'"; \
		exit 1; }

# Chaos tests run separately: on an overloaded machine a slow worker looks like a failed one.
# RabbitMQ 3.10 repeats only what depends on the broker's version, in the short form.
# A test that hangs fails by name after an hour, so that the other parts still run.
test-all: export PYTEST_ADDOPTS += -o faulthandler_timeout=3600 -o faulthandler_exit_on_timeout=true
test-all: .venv/bench/ready ## Run every test on RabbitMQ 4.2, and the broker tests on 3.10
	@tests/setup.sh rabbitmq-4.2 rabbitmq-3.10 postgresql browser node namespaces nginx tools
	@$(MAKE) --no-print-directory --keep-going all-main all-chaos all-old-broker all-old-chaos

all-main:
	SEATWARDEN_TEST_RABBITMQ=4.2 SEATWARDEN_TEST_LONG=1 $(PYTEST) --ignore tests/system/chaos

all-chaos:
	SEATWARDEN_TEST_RABBITMQ=4.2 SEATWARDEN_TEST_LONG=1 $(PYTEST) tests/system/chaos

all-old-broker:
	SEATWARDEN_TEST_RABBITMQ=3.10 $(PYTEST) -m broker tests/integration tests/system/deployment

all-old-chaos:
	SEATWARDEN_TEST_RABBITMQ=3.10 $(PYTEST) tests/system/chaos \
		-k "not (test_archiver or test_host_loss or 2000)"

clients: .venv/ready ## Test the Node.js client, the contract, the examples and the reference backend
	@tests/setup.sh rabbitmq node nginx
	$(PYTEST) $(QUICK) tests/system/clients tests/system/contract $(ARGS)

deployment: .venv/ready ## Test the files in deploy, and run their programs as local processes
	@tests/setup.sh rabbitmq postgresql node tools
	$(PYTEST) $(QUICK) tests/system/deployment $(ARGS)

alerts: .venv/ready ## Test only the Prometheus alert rules and the dashboard
	@tests/setup.sh promtool
	.venv/bin/pytest tests/system/deployment/test_alerts.py tests/system/deployment/test_dashboard.py $(ARGS)

browser: .venv/ready ## Test the web console and the diagrams in Chromium
	@tests/setup.sh rabbitmq browser node
	$(PYTEST) $(QUICK) tests/system/browser $(ARGS)

chaos: .venv/ready ## Kill, freeze and disconnect real workers and brokers
	@tests/setup.sh rabbitmq postgresql node namespaces
	$(PYTEST) tests/system/chaos $(ARGS)

sim: .venv/ready ## Run the crash simulation and the random room with many seeds (SEEDS=n, ROOMS=n, FROM=n)
	.venv/bin/python -m tests.simulation --seeds $(or $(SEEDS),6000) --from $(or $(FROM),100000) \
		$(if $(ROOMS),--rooms $(ROOMS))

fuzz: .venv/ready ## Fuzz the decoder and the worker loop (MINUTES=n each)
	.venv/bin/python -m tests.property.fuzz decoder --minutes $(or $(MINUTES),10)
	.venv/bin/python -m tests.property.fuzz loop --minutes $(or $(MINUTES),10)

bench: .venv/bench/ready ## Run the benchmark, installing Celery and Dramatiq for comparison
	@tests/setup.sh rabbitmq postgresql node
	.venv/bin/python -m tests.bench $(ARGS)

lint: .venv/ready ## Check style, types, import contracts and generated files
	.venv/bin/ruff check
	.venv/bin/ruff format --check
	.venv/bin/mypy
	.venv/bin/lint-imports --no-logo
	.venv/bin/seatwarden diagram --check
	.venv/bin/seatwarden schema --check

audit: .venv/ready ## Check the locked dependencies for known vulnerabilities
	.venv/bin/python -m tests.integration.security.audit

lock: .venv/created ## Update the lock files from pyproject.toml (ARGS=--upgrade for new releases)
	$(COMPILE) pyproject.toml --all-extras --group dev --output-file requirements.lock $(ARGS)
	$(COMPILE) pyproject.toml --extra http --extra postgres --constraint requirements.lock \
		--no-annotate --output-file deploy/requirements.lock
	$(COMPILE) --group bench --no-annotate --output-file tests/bench/requirements.lock $(ARGS)

readme: .venv/ready ## Play the turns in the README and explain.md again, and update their output and picture
	@tests/setup.sh rabbitmq browser
	.venv/bin/python -m tests.system.browser.readme

diagrams: .venv/ready ## Regenerate the statechart diagrams
	.venv/bin/seatwarden diagram --write

schemas: .venv/ready ## Regenerate the JSON Schemas, AsyncAPI document, and policy key, settings, command, metrics and client references
	.venv/bin/seatwarden schema --write
	.venv/bin/seatwarden policy keys > statecharts/policies/keys.md
	.venv/bin/python -m tests.docs.messages > deploy/docs/messages.md
	.venv/bin/python -m tests.docs.settings > deploy/docs/settings.md
	.venv/bin/python -m tests.docs.commands > deploy/docs/commands.md
	.venv/bin/python -m tests.docs.metrics > deploy/docs/metrics.md
	.venv/bin/python -m tests.docs.client > deploy/clients/python/reference.md

clean: ## Remove the virtual environment and caches
	rm -rf .venv .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache dist
	find actors deploy statecharts tests -name __pycache__ -prune -exec rm -rf {} +

.venv/created: requirements.lock
	@echo "Creating .venv"
	@.ci/venv.sh
	@touch $@

.venv/demo: .venv/created pyproject.toml
	@echo "Installing seatwarden"
	@$(INSTALL) -r pyproject.toml --extra demo --extra http --group build -c requirements.lock
	@$(INSTALL) --no-deps --no-build-isolation --editable .
	@touch $@

# The check fails if the lock file no longer satisfies pyproject.toml.
.venv/ready: .venv/created pyproject.toml
	@echo "Installing seatwarden and the development tools"
	@$(INSTALL) --require-hashes -r requirements.lock
	@$(INSTALL) --no-deps --no-build-isolation --editable .
	@.venv/bin/uv pip check --quiet --python .venv
	@touch $@

# Celery pins packages to other versions than requirements.lock does.
.venv/bench/ready: .venv/ready tests/bench/requirements.lock
	@echo "Installing Celery and Dramatiq"
	@.venv/bin/python -m venv --clear --without-pip $(@D)
	@.venv/bin/uv pip install --quiet --python $(@D) --require-hashes -r tests/bench/requirements.lock
	@touch $@
