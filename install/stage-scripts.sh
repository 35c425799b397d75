#!/bin/bash
# stage-scripts.sh DIRECTORY [PRIVATE_KEY]: copies the install scripts of a release into the directory, with the public
# key in them. That key is install/release.pub, so that a build without the private key gives the same files. A
# repository without that file gets the public half of the private key, or none. Run it in the root of the repository.
set -euo pipefail
out=$1 private=${2:-} public=install/release.pub

one_line() { openssl pkey "$@" -pubout -outform DER | openssl base64 -A; }

key=
[ -z "$private" ] || key=$(one_line -in "$private")
if [ -e $public ]; then
	committed=$(one_line -pubin -in $public)
	if [ -n "$key" ] && [ "$key" != "$committed" ]; then
		echo "$private is not the private key of $public, so the install scripts would reject the release: correct SIGNING_KEY" >&2
		exit 1
	fi
	key=$committed
fi

mkdir -p "$out"
cp install/install.* "$out"
for script in install/install.*; do
	sed "s|^public_key=.*|public_key='$key'|; s|publicKey = ''|publicKey = '$key'|" "$script" >"$out/${script##*/}"
done
