# The targets that install and release the programs. The Makefile includes this file.

COMMA := ,
EMPTY :=
SPACE := $(EMPTY) $(EMPTY)

# The version of a package must begin with a number.
RELEASE := $(or $(filter-out edge,$(VERSION)),0.0.0-edge.g$(shell printf %.12s $(COMMIT)))
# The platforms of a release. TARGET=linux_amd64 or TARGET='linux_amd64 darwin_arm64' builds
# only these, which is faster.
TARGETS  := $(or $(TARGET),$(PLATFORMS))
# Each dapr also contains the programs for Linux on its processor.
PAYLOADS := $(sort $(TARGETS) $(foreach target,$(TARGETS),linux_$(lastword $(subst _, ,$(target)))))
# Parts of a release that goreleaser does not make. Some packages do not exist for a system.
SKIP := $(if $(SIGNING_KEY),,sign) $(if $(filter linux_%,$(TARGETS)),,nfpm) \
	$(if $(filter-out windows_%,$(TARGETS)),,homebrew) $(if $(filter windows_%,$(TARGETS)),,winget scoop)

# "make install" writes to $(DESTDIR)$(PREFIX)/bin. Not every shell expands the ~ in PREFIX=~/.local.
PREFIX ?= /usr/local
BINDIR := $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))/bin

.PHONY: install test-release release release-snapshot release-parts goreleaser

# With SUDO=sudo, only the copy runs as root, who often has neither Go nor the user's build cache.
install: build ## install dapr, which contains the runtime, into PREFIX/bin (/usr/local)
	@$(SUDO) mkdir -p "$(BINDIR)" && $(SUDO) install -m 755 bin/dapr$(EXE) "$(BINDIR)/" || \
		{ echo 'could not install dapr into $(BINDIR): set PREFIX to a folder of your own, such as ~/.local, or add SUDO=sudo' >&2; exit 1; }
	@echo 'dapr was installed into $(BINDIR)'

test-release: $(if $(RELEASE_DIR),,build) ## install dapr in every way, also from RELEASE_DIR, and use it (root)
	@.ci/deps test
	RELEASE_DIR=$(abspath $(RELEASE_DIR)) $(SETTINGS) $(TEST) -tags release,$(TAG) -parallel 3 -timeout 14m -run '^(TestProgram$$|TestFreshMachine|TestSource)' -v ./test/install

release: ## publish a release of the current tag (see docs/releasing.md)
	@test $(VERSION) != edge || { echo "the current commit has no tag: create one, such as v1.2.3 (see docs/releasing.md)" >&2; exit 1; }
	@$(MAKE) --no-print-directory release-snapshot
	@$(MAKE) --no-print-directory goreleaser
	$(CLI) image push ghcr.io/$(OWNER) --bin-dir bin

release-snapshot: ## build all files of a release into dist/, without publishing them
	@.ci/deps release
	@$(MAKE) --no-print-directory goreleaser VERSION=$(RELEASE) SNAPSHOT=--snapshot

# Without "--parallelism 1", the order in manifests would be random.
goreleaser:
	@mkdir -p bin
	sed 's/\(targets: &targets\) .*/\1 [$(subst $(SPACE),$(COMMA),$(TARGETS))]/' .goreleaser.yaml >bin/goreleaser.yaml
	PATH="$(CURDIR)/.cache/bin:$$PATH" OWNER=$(OWNER) VERSION=$(VERSION) VERSION_FLAGS='$(VERSION_FLAGS)' \
		COMMIT_TIME=$(COMMIT_TIME) SOURCE_DATE_EPOCH=$(shell git log -1 --format=%ct) SIGNING_KEY='$(SIGNING_KEY)' \
		goreleaser release --clean --timeout 5h --parallelism 1 $(SNAPSHOT) --config bin/goreleaser.yaml $(SKIP:%=--skip %)
	TARGETS='$(TARGETS)' VERSION=$(VERSION) $(SETTINGS) $(TEST) -tags release,$(TAG) -v -run TestRelease ./test/release

# Files that goreleaser needs, but does not build. Remove old files first, so that they do
# not become a part of the release.
release-parts:
	rm -rf bin/share bin/release $(LICENSES) $(PLATFORMS:%=bin/%) embed/payload/*_*
	$(MAKE) --no-print-directory $(PAYLOADS:%=payload-%) PACK=-small
	$(RUN) ./docs/man -version $(VERSION) -date $(firstword $(subst T, ,$(COMMIT_TIME))) -out bin/share
	mkdir -p bin/release
	$(CLI) image save --bin-dir bin bin/release/dapr_image.tar
	$(RUN) ./embed/packchart -version $(VERSION) -time $(COMMIT_TIME) -out bin/release/dapr_chart.tgz
	cp install/install.* bin/release/
ifneq ($(SIGNING_KEY),)
	key=$$(openssl pkey -in '$(SIGNING_KEY)' -pubout -outform DER | openssl base64 -A) && \
		sed -i "s|^public_key=.*|public_key='$$key'|; s|publicKey = '.*|publicKey = '$$key'|" bin/release/install.*
endif
