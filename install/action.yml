name: Set up Dapr
description: Installs a release of dapr, verifies its signature, and runs "dapr init".
inputs:
  version:
    description: The release to install, such as 1.2.3.
    default: latest
  init:
    description: Whether to run "dapr init", which "dapr run" and "dapr test" need.
    default: "true"
  base-url:
    description: The address of a mirror of the releases.
    default: ""
  public-key:
    description: The key that must have signed the release, as PEM text. The default is release.pub beside this file.
    default: ""
outputs:
  version:
    description: The installed version.
    value: ${{ steps.install.outputs.version }}
runs:
  using: composite
  steps:
    # Inputs reach the script as variables, so that no shell interprets them.
    - id: install
      shell: bash
      env:
        INPUT_VERSION: ${{ inputs.version }}
        INPUT_INIT: ${{ inputs.init }}
        INPUT_BASE_URL: ${{ inputs.base-url }}
        INPUT_PUBLIC_KEY: ${{ inputs.public-key }}
      run: bash "$GITHUB_ACTION_PATH/action.sh"
