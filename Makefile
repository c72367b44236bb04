# Run `make` without a target for a list of the targets.
prefix ?= /usr/local
config ?=
sections ?=
quick ?=
only ?=
part ?=
minutes ?=
options ?=
repository ?=
tag ?=
arch ?=

# The architecture to cross-build for, if it is not this machine's.
cross := $(if $(arch),$(filter-out $(shell dpkg --print-architecture),$(arch)))
$(if $(filter-out arm64,$(cross)),$(error cannot cross-build for $(arch); use arch=arm64, or build on a machine of that architecture))
program := .build$(if $(cross),-arm64)/release/edgenode

.PHONY: help demo run check test test-system run-tests soak bench docs format lint lint-scripts lint-swift build arm64 install deb rpm tar packages \
	image chart multiarch-image push-image checksums check-tag clean

help: ## Show this list
	@awk -F ': .*## ' '/^[a-z-]+:.*## / { printf "make %-16s %s\n", $$1, $$2 }' Makefile

demo: ## Join a shop to a head office, roll out two releases, cut the link and pull (EDGENODE=PROGRAM skips the build)
	@scripts/demo.sh

run: build ## Build and run a node on this machine (config=FILE)
	exec .build/release/edgenode run $(if $(config),--config $(config))

check: ## Run the quick unit tests, which need no downloaded tools (only=REGEX)
	@scripts/check.sh '$(value only)'

test: ## Run the tests that need no root: unit tests, simulations, fuzzers, and real nodes and clients on loopback (only=REGEX)
test-system: ## As root, run the tests that need namespaces, systemd, a browser or Kubernetes (only=REGEX)
# `make test test-system` builds once, and runs the tests of both side by side.
test test-system: run-tests
	@:

run-tests:
	@scripts/test.sh '$(filter test test-system,$(MAKECMDGOALS))' '$(value only)'

soak: ## List the parts of the long tests, or run one (part=NAME, only=REGEX, minutes=N)
	@scripts/test.sh soak '$(value only)' '$(part)' '$(minutes)'

bench: ## Compare edgenode with nginx, Varnish, docker-registry and others (sections="hot-small cluster", quick=1, long=1)
	@scripts/bench.sh $(if $(quick),--quick) $(if $(long),--long) $(sections)

docs: ## Regenerate the references of commands, keys, metrics and problems (EDGENODE=PROGRAM skips the build)
	@[ -n '$(EDGENODE)' ] || $(MAKE) --no-print-directory build
	@python3 -B scripts/generate_reference.py '$(or $(EDGENODE),.build/release/edgenode)'

format: ## Format the Swift sources
	swift format format --in-place --parallel --recursive Package.swift Sources Tests Fuzz/Package.swift Fuzz/Sources/Fuzz* scripts/*.swift

lint: lint-scripts lint-swift ## Check the Swift, Python and shell sources, the dependency layers and the GitHub workflow

lint-scripts:
	@scripts/lint-scripts.sh

lint-swift:
	python3 scripts/check_layers.py
	python3 scripts/check_targets.py
	python3 scripts/check_clocks.py
	swift format lint --strict --parallel --recursive Package.swift Sources Tests Fuzz/Package.swift Fuzz/Sources/Fuzz* scripts/*.swift

build: ## Build the release binary, .build/release/edgenode
	@scripts/setup.sh
	@packaging/build-program.sh

arm64: ## Cross-build the release binary for Debian 12 on arm64, .build-arm64/release/edgenode
	@scripts/setup.sh
	@packaging/arm64/build.sh
	@packaging/arm64/build.sh --product EncoderDigests >/dev/null

install: ## Install the binary, systemd unit, man page and completions (prefix=/usr/local); before sudo, run make build
	@DESTDIR="$(DESTDIR)" packaging/install.sh "$(prefix)"

deb: ## Build a package for Debian and Ubuntu in dist/ (arch=arm64 cross-builds)
rpm: ## Build a package for RHEL and its rebuilds in dist/ (arch=arm64 cross-builds)
tar: ## Build an archive with an installer for other systems in dist/ (arch=arm64 cross-builds)
deb rpm tar: $(cross)
	@scripts/setup.sh packaging
	@packaging/build-$@.sh $(if $(cross),--binary $(program)) $(options)

packages: deb rpm tar ## Build all three packages

image: $(cross) ## Build a container image in dist/ (arch=arm64 cross-builds, options=--git adds git and ssh, --ci the tools for CI)
	@scripts/setup.sh packaging
	@packaging/build-image.py $(if $(cross),--binary $(program)) $(options)

chart: ## Package the Helm chart in dist/ (repository=REGISTRY/NAME sets its default image)
	@packaging/release.sh chart '$(repository)'

multiarch-image: ## Build one image for amd64 and arm64, from the archives in dist/ and those that it lacks
	@packaging/release.sh multiarch-image

push-image: ## Push the multi-architecture image with skopeo (repository=REGISTRY/NAME)
	@packaging/release.sh push-image '$(repository)' $(options)

checksums: ## Write dist/SHA256SUMS for the packages, images and chart in dist/
	@packaging/release.sh checksums

check-tag: ## Verify that a Git tag matches the version in the sources (tag=v1.2.3)
	@packaging/release.sh check-tag '$(tag)'

clean: ## Remove everything that was built or downloaded
	rm -rf .build .build-* .cache Fuzz/.build dist
