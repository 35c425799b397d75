# The targets that install and release the programs. The Makefile includes this file.

COMMA := ,
EMPTY :=
SPACE := $(EMPTY) $(EMPTY)

# The version of a package must begin with a number.
RELEASE := $(or $(filter-out edge,$(VERSION)),0.0.0-edge.g$(shell printf %.12s $(COMMIT)))
# The platforms of a release. TARGET=linux_amd64 or TARGET='linux_amd64 darwin_arm64' builds
# only these, which is faster.
TARGETS  := $(or $(TARGET),$(PLATFORMS))
# The platforms of the image.
IMAGE_TARGETS := $(sort $(foreach target,$(TARGETS),linux_$(lastword $(subst _, ,$(target)))))
REGISTRY      := ghcr.io/$(OWNER)
# This file has two lines: the image as NAME:TAG@DIGEST, and its processors.
IMAGE       := bin/image.txt
IMAGE_FLAGS := -X $(MODULE)/pkg/cli/image/imagetag.image=$$(sed -n 1p $(IMAGE)) -X $(MODULE)/pkg/cli/image/imagetag.architectures=$$(sed -n 2p $(IMAGE))
# Parts of a release that goreleaser does not make. Some packages do not exist for a system.
SKIP := $(if $(SIGNING_KEY),,sign) $(if $(filter linux_%,$(TARGETS)),,nfpm) \
	$(if $(filter-out windows_%,$(TARGETS)),,homebrew) $(if $(filter windows_%,$(TARGETS)),,winget scoop)

# "make install" writes to $(DESTDIR)$(PREFIX)/bin. Not every shell expands the ~ in PREFIX=~/.local.
PREFIX ?= /usr/local
BINDIR := $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))/bin

.PHONY: install test-release release release-files release-snapshot release-parts release-image release-push goreleaser vulncheck

# With SUDO=sudo, only the copy runs as root, who often has neither Go nor the user's build cache.
install: build ## install dapr, which contains the runtime, into PREFIX/bin (/usr/local)
	@$(SUDO) mkdir -p "$(BINDIR)" && $(SUDO) install -m 755 bin/dapr$(EXE) "$(BINDIR)/" || \
		{ echo 'could not install dapr into $(BINDIR): set PREFIX to a directory of your own, such as ~/.local, or add SUDO=sudo' >&2; exit 1; }
	@echo 'dapr was installed into $(BINDIR)'

test-release: $(if $(RELEASE_DIR),,build) ## install dapr in every way, also from RELEASE_DIR, and use it (root)
	@.ci/deps test installers apps
	RELEASE_DIR=$(abspath $(RELEASE_DIR)) $(SETTINGS) $(TEST) -tags release,$(TAG) -parallel 3 -timeout 14m -run '^(TestProgram$$|TestFreshMachine|TestSource)' -v ./test/install

release: release-files ## publish a release of the current tag (see docs/contributing/releasing.md)
	@export PACKAGES_TOKEN="$${PACKAGES_TOKEN-$$GITHUB_TOKEN}"; code=0; \
		for manager in homebrew scoop winget; do install/packages.sh $(OWNER) $(VERSION) $$manager || code=1; done; exit $$code

# The CLI and the chart name the image by its digest, so it must be there before anybody can download them.
# With DRAFT=1, the release on GitHub stays a draft.
release-files:
	@test $(VERSION) != edge || { echo "the current commit has no tag: create one, such as v1.2.3 (see docs/contributing/releasing.md)" >&2; exit 1; }
	@test -n '$(SIGNING_KEY)' || test ! -e install/release.pub || { echo "the install scripts would reject an unsigned release: set SIGNING_KEY to the private key of install/release.pub" >&2; exit 1; }
	@$(MAKE) --no-print-directory release-snapshot
	@$(MAKE) --no-print-directory vulncheck
	@$(MAKE) --no-print-directory release-push
	@$(MAKE) --no-print-directory goreleaser

release-snapshot: ## build all files of a release into dist/, without publishing them
	@.ci/deps release
	rm -rf bin/share bin/release $(LICENSES) $(PLATFORMS:%=bin/%) embed/payload/*_*
	@$(MAKE) --no-print-directory release-parts VERSION=$(RELEASE) PACK='-small -zstd .cache/bin/zstd'
	@$(MAKE) --no-print-directory goreleaser VERSION=$(RELEASE) SNAPSHOT=--snapshot
	TARGETS='$(TARGETS)' VERSION=$(RELEASE) $(SETTINGS) $(TEST) -tags release,$(TAG) -timeout 1h -v -run TestRelease ./test/release

vulncheck: ## scan the programs of the snapshot for known vulnerabilities; VULNDB names another database
	@.ci/deps vulncheck
	PATH="$(CURDIR)/.cache/bin:$$PATH" install/vulncheck.sh install/vulnerabilities.txt \
		$(or $(wildcard dist/*_*_*/dapr* dist/*_*_*/controlplane*),$(error dist/ has no programs: run make release-snapshot))

# Pushes the image and the chart of the snapshot, and leaves their names, as NAME@DIGEST, in bin/*.ref.
release-push:
	$(SETTINGS) go build -o .cache/bin/ helm.sh/helm/v4/cmd/helm
	dist/dapr_$(HOST)*/dapr image push $(REGISTRY) --from bin/release/dapr_image.tar
	sed -n 's|.*@|$(REGISTRY)/dapr@|p' $(IMAGE) >bin/image.ref
	.cache/bin/helm push $(HELM_FLAGS) bin/release/dapr_chart.tgz oci://$(REGISTRY)/charts >bin/chart.log 2>&1 || { cat bin/chart.log >&2; exit 1; }
	sed -n 's|^Digest: |$(REGISTRY)/charts/dapr@|p' bin/chart.log | grep . >bin/chart.ref

# Without "--parallelism 1", the order in manifests would be random. Of the tags v1.2.3 and v1.2.3-rc.1 on one
# commit, goreleaser would choose the second.
goreleaser:
	sed -e 's/\(targets: &targets\) .*/\1 [$(subst $(SPACE),$(COMMA),$(TARGETS))]/' \
		-e 's/\(targets: &unix\) .*/\1 [$(subst $(SPACE),$(COMMA),$(or $(filter-out windows_%,$(TARGETS)),$(IMAGE_TARGETS)))]/' \
		.goreleaser.yaml >bin/goreleaser.yaml
	PATH="$(CURDIR)/.cache/bin:$$PATH" OWNER=$(OWNER) VERSION=$(VERSION) VERSION_FLAGS="$(VERSION_FLAGS) $(IMAGE_FLAGS)" \
		COMMIT_TIME=$(COMMIT_TIME) SOURCE_DATE_EPOCH=$(shell git log -1 --format=%ct) SIGNING_KEY='$(SIGNING_KEY)' \
		$(if $(SNAPSHOT),,GORELEASER_CURRENT_TAG=v$(VERSION)) \
		goreleaser release --clean --timeout 5h --parallelism 1 $(SNAPSHOT) $(if $(DRAFT),--draft) --config bin/goreleaser.yaml $(SKIP:%=--skip %)

# The image has the programs for Linux on each processor of the release.
release-image: $(IMAGE_TARGETS:%=programs-%)
	mkdir -p bin/release
	$(RUN) $(BUILD_FLAGS) ./embed/packimage bin bin/release/dapr_image.tar >$(IMAGE)

# Everything but the CLI, which contains the programs and the digest of the image. "make -j" builds several platforms at once.
release-parts: $(TARGETS:%=payload-%) release-image
	$(RUN) ./docs/man -version $(VERSION) -date $(firstword $(subst T, ,$(COMMIT_TIME))) -out bin/share
	$(RUN) ./embed/packchart -version $(VERSION) -image "$$(sed -n 1p $(IMAGE))" -time $(COMMIT_TIME) -out bin/release/dapr_chart.tgz
	install/stage-scripts.sh bin/release '$(SIGNING_KEY)'
