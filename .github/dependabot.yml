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
      - /pkg/cli/internal/starter/_templates/javascript
      - /samples/carts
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
