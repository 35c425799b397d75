# Updates are grouped, because the checks of each pull request take most of an hour. The cooldown leaves time for a
# bad release to be withdrawn, and does not delay security updates.
version: 2
updates:
  - package-ecosystem: gomod
    # test/house requires the same versions in the first two modules, so one pull request must update both.
    directories: [/, /test/docs/gosdk, /test/cluster/knode, /test/cluster/testapp]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    ignore:
      # A minor version of these modules changes the protocol or the drivers that we wrap.
      - dependency-name: github.com/dapr/*
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
    groups:
      go:
        patterns: ["*"]
      go-security:
        applies-to: security-updates
        patterns: ["*"]

  - package-ecosystem: npm
    directories:
      - /pkg/cli/starter/_templates/javascript
      - /samples/carts
      - /docs/site
      - /samples/checkout
      - /samples/hello/node
      - /samples/patterns/typescript
      - /test/dashboard
      - /test/docs
      - /test/helpers/servers
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    ignore:
      # The manual names the tested version of the SDK.
      - dependency-name: "@dapr/dapr"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
    groups:
      npm:
        patterns: ["*"]
      npm-security:
        applies-to: security-updates
        patterns: ["*"]

  # These are the other projects of "dapr new". Their SDKs stay at the minor version that the manual names.
  - package-ecosystem: gomod
    # A test requires that go.mod and go.sum are then copied into the template.
    directory: /test/starter/gomodule
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    ignore:
      - dependency-name: "github.com/dapr/*"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
    groups:
      gomod-template:
        patterns: ["*"]

  - package-ecosystem: pip
    # The tests install from test/sdks/python/requirements-starter.txt, which needs the same versions.
    directory: /pkg/cli/starter/_templates/python
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    ignore:
      - dependency-name: "dapr"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
    groups:
      pip-template:
        patterns: ["*"]

  - package-ecosystem: maven
    directory: /pkg/cli/starter/_templates/java
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    ignore:
      - dependency-name: "io.dapr:*"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
    groups:
      maven-template:
        patterns: ["*"]

  - package-ecosystem: nuget
    directory: /pkg/cli/starter/_templates/csharp
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    ignore:
      - dependency-name: "Dapr.*"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
    groups:
      nuget-template:
        patterns: ["*"]

  - package-ecosystem: docker
    # A new tag needs a stand-in in test/helpers/baseimages/build.sh.
    directories:
      - /pkg/cli/deploy/projectchart/files
      - /pkg/cli/starter/_templates/csharp
      - /pkg/cli/starter/_templates/go
      - /pkg/cli/starter/_templates/java
      - /pkg/cli/starter/_templates/javascript
      - /pkg/cli/starter/_templates/python
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    ignore:
      # Another major version of PostgreSQL cannot open the volumes of deployed projects.
      - dependency-name: "*postgres"
        update-types: ["version-update:semver-major"]
    groups:
      images:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    groups:
      actions:
        patterns: ["*"]
