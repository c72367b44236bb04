# Everything that people do with this checkout; `make` alone lists it.
prefix ?= /usr/local
config ?=
sections ?=
quick ?=
only ?=

.PHONY: help demo run test soak bench format lint build install deb image clean

help: ## show this list
	@awk -F ': .*## ' '/^[a-z]+:.*## / { printf "make %-8s %s\n", $$1, $$2 }' Makefile

demo: ## build a program of 53 modules and pull an image of 210 MiB through three nodes, the last time without upstream
	@scripts/demo.sh

run: ## build and run a node on this machine (config=FILE for its configuration)
	@scripts/setup.sh
	swift build -c release --product edgenode
	exec "$$(swift build -c release --show-bin-path)/edgenode" run $(if $(config),--config $(config))

test: ## install what the tests need, build, run all of them and each fuzzer briefly (only=REGEX selects tests)
	@scripts/test.sh '$(only)'

soak: ## the long runs of the same tests, and 10^7 executions of each fuzzer
	@EDGENODE_SOAK=1 scripts/test.sh
	@scripts/fuzz.sh

bench: ## measure the node beside nginx, varnish, docker-registry, BitTorrent, serf ... (sections="hot-small cluster", quick=1)
	@scripts/bench.sh $(if $(quick),--quick) $(sections)

format: ## put the sources into the house's form
	swift format format --in-place --parallel --recursive Package.swift Sources Tests Fuzz/Package.swift Fuzz/Sources/Fuzz* scripts/*.swift

lint: ## check the Swift, Python and shell sources
	@scripts/lint-scripts.sh
	swift format lint --strict --parallel --recursive Package.swift Sources Tests Fuzz/Package.swift Fuzz/Sources/Fuzz* scripts/*.swift

build: ## build the program that is installed, with the Swift libraries inside, in .build-static
	@scripts/setup.sh
	@packaging/build-program.sh

install: ## build and install it with its service, manual and completions below prefix (/usr/local); under sudo: after make build
	@DESTDIR="$(DESTDIR)" packaging/install.sh "$(prefix)"

deb: ## build a package for Debian and Ubuntu, in .build-static
	@scripts/setup.sh packaging
	@packaging/build-deb.sh

image: ## build a container image for podman, docker, containerd and Kubernetes, in .build-static
	@scripts/setup.sh packaging
	@packaging/build-image.py

clean: ## remove what was built and fetched
	rm -rf .build .build-static .cache Fuzz/.build
