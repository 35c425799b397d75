#!/bin/bash
# The steps of the setup action (action.yml). It runs the installer beside it, and not that of the
# release, so that a workflow that pins the action's commit also pins the code and the key.
set -euo pipefail

case $INPUT_INIT in
true | false) ;;
*) echo 'ERROR: the input "init" must be true or false' >&2; exit 1 ;;
esac

# As an argument, the version could also be a git URL.
export DAPR_INSTALL_VERSION=$INPUT_VERSION
export DAPR_INSTALL_DIR=$RUNNER_TEMP/dapr-bin
export DAPR_INSTALL_BASE_URL=${INPUT_BASE_URL:-${DAPR_INSTALL_BASE_URL:-}}
export DAPR_INSTALL_PUBLIC_KEY=${INPUT_PUBLIC_KEY:-${DAPR_INSTALL_PUBLIC_KEY:-}}
if [ -z "$DAPR_INSTALL_PUBLIC_KEY" ] && [ -f "$GITHUB_ACTION_PATH/release.pub" ]; then
	DAPR_INSTALL_PUBLIC_KEY=$(cat "$GITHUB_ACTION_PATH/release.pub")
fi

if [ "$RUNNER_OS" = Windows ]; then
	export MSYS2_ENV_CONV_EXCL=DAPR_INSTALL_ # Git Bash rewrites variables that look like paths
	shell=$(command -v pwsh) || shell=powershell
	"$shell" -NoProfile -NonInteractive -ExecutionPolicy Bypass -File "$GITHUB_ACTION_PATH/install.ps1"
	dapr=$DAPR_INSTALL_DIR/dapr.exe
else
	PATH=$DAPR_INSTALL_DIR:$PATH sh "$GITHUB_ACTION_PATH/install.sh"
	dapr=$DAPR_INSTALL_DIR/dapr
fi

[ "$INPUT_INIT" = false ] || "$dapr" init
printf '%s\n' "$DAPR_INSTALL_DIR" >>"$GITHUB_PATH"
"$dapr" version | sed -n 's/^CLI version: \([^ ]*\).*/version=\1/p' >>"$GITHUB_OUTPUT"
