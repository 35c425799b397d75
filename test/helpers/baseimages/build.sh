#!/bin/bash
# build.sh IMAGE: prints the path of an archive with the stand-in for a public image, and builds it unless it is cached.
# The stand-ins have this machine's programs, and the users, directories and entrypoints of the originals.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../../.."
# shellcheck source=.ci/cache.sh
. .ci/cache.sh
umask 022

templates=pkg/cli/starter/_templates
# The variables of every image. An image's function adds to them.
variables=(PATH=/usr/local/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin)
# More fields of the image's configuration, in JSON, each with a final comma.
fields=

from_deps() { # PATH GROUP: prints the real path of .cache/PATH, which that group of .ci/deps creates
	realpath -e ".cache/$1" || { echo "run .ci/deps $2" >&2; return 1; }
}

has_version() { # PATTERN COMMAND...: prints the first line of the command's output, which must have the tag's version
	local line
	line=$("${@:2}" | sed -n 1p) && echo "$line" && [[ $line =~ $1 ]] && return
	echo "the stand-in for ${names[0]} needs that version in PATH, but \"${*:2}\" prints: $line" >&2
	return 1
}

copy() { # DIRECTORY TARGET [EXCLUDED PATTERN]...: copies a directory into the image, and follows its links
	local excluded=("${@:3}")
	mkdir -p "$root$2"
	tar -C "$1" --create --dereference --ignore-failed-read --warning=none "${excluded[@]/#/--exclude=}" . | tar -C "$root$2" --extract
	chmod -R a+rX "$root$2"
}

same() { copy "$1" "$@"; } # DIRECTORY [EXCLUDED PATTERN]...: copies a directory to the same path

programs() { install -t "$root/usr/local/bin" "$@"; }

user() { # NAME USER GROUP
	echo "$1:x:$2:$3::/:/bin/sh" >>"$root/etc/passwd"
	echo "$1:x:$3:" >>"$root/etc/group"
}

base() {
	mkdir -p "$root"/{etc/skel,root,usr/bin,usr/local/bin}
	mkdir -m 1777 "$root/tmp"
	ln -s usr/bin "$root/bin"
	install "$(command -v busybox)" "$root/usr/bin"
	for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "$root/usr/bin/$applet"; done
	programs /usr/sbin/useradd
	echo root:x:0:0::/root:/bin/sh >"$root/etc/passwd"
	echo root:x:0: >"$root/etc/group"
	printf 'UID_MAX 65533\nHOME_MODE 0700\n' >"$root/etc/login.defs"
}

libraries() { # copies the shared libraries that the image's programs need
	local needed standard='^/(usr/)?lib'
	# ldd fails for scripts and static programs.
	needed=$({ find "$root" -type f \( -name '*.so' -o -path '*/bin/*' \) -exec ldd {} + 2>/dev/null || true; } |
		grep -oP '\s\K/\S+' | grep -vF "$root" | sort -u)
	grep -E "$standard" <<<"$needed" | xargs cp --dereference --parents --target-directory "$root"
	# The image has no ld.so.conf, through which this machine may find the libraries of a newer compiler.
	{ grep -vE "$standard" <<<"$needed" || true; } | xargs --no-run-if-empty install -D --target-directory "$root/usr/lib"
}

python_inputs() { from_deps "cpython/$version" docker && from_deps "wheels/$version" docker; }
python_image() { # conda-forge's interpreter finds its libraries relative to itself
	local home=.cache/cpython/$version
	programs "$home/bin/python$version"
	ln -s "python$version" "$root/usr/local/bin/python3"
	ln -s "python$version" "$root/usr/local/bin/python"
	copy "$home/lib/python$version" "/usr/local/lib/python$version" ./test ./idlelib ./tkinter './config-*' '_tkinter*' __pycache__
	cp --no-dereference "$home"/lib/lib{bz2,crypto,expat,ffi,lzma,mpdec,sqlite3,ssl,uuid,z,zstd}.so* "$root/usr/local/lib"
	cp --dereference --parents /lib/*/lib{dl,gcc_s,pthread,rt,stdc++}.so.? "$root" # a wheel may rely on them
	copy ".cache/wheels/$version" /packages
	variables+=(LANG=C.UTF-8 PIP_NO_INDEX=1 PIP_FIND_LINKS=/packages)
}

node_inputs() { has_version '^v26\.' node --version && npm --version && from_deps starter/npm starter; }
node_image() {
	local npm
	npm=$(realpath "$(command -v npm)")
	programs "$(node --print process.execPath)"
	same "${npm%/bin/*}" ./docs ./man
	ln -s "$npm" "$root/usr/local/bin/npm"
	[ ! -d /usr/share/nodejs ] || same /usr/share/nodejs # Debian keeps parts of Node and npm there
	user node 1000 1000
	copy .cache/starter/npm/cache /packages ./_logs
	# The cache has its entries under the registry's address.
	variables+=(npm_config_offline=true npm_config_update_notifier=false npm_config_cache=/packages "npm_config_registry=$(npm config get registry)")
}

golang_inputs() { has_version 'go1\.27\b' go version && cat $templates/go/go.{mod.txt,sum} && grep -rhoP '^\t(\w+ )?\K"[\w./-]+"$' $templates/go --include '*.go' | sort -u; }
golang_image() {
	local settings=(CGO_ENABLED=0 GOTOOLCHAIN=local 'GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false')
	copy "$(go env GOROOT)" /usr/local/go ./test ./api ./doc ./misc ./src/cmd testdata '*_test.go' '*.syso'
	mkdir -m 1777 "$root/go"
	cp -R $templates/go "$folder/project"
	mv "$folder"/project/go.mod{.txt,}
	go -C "$folder/project" mod download
	# A new module cache gets only what the project needs. Its directory of downloads is a module proxy.
	GOPROXY=file://$(go env GOMODCACHE)/cache/download GOMODCACHE=$folder/modules GOSUMDB=off go -C "$folder/project" mod download -modcacherw
	copy "$folder/modules/cache/download" /packages
	# Without compiled dependencies, each build would take minutes. useradd copies /etc/skel into a new home directory.
	env "${settings[@]}" GOCACHE="$root/etc/skel/.cache/go-build" GOGC=400 go -C "$folder/project" build ./...
	ln -s /etc/skel/.cache "$root/root/.cache"
	variables+=("${settings[@]}" GOPATH=/go GOPROXY=file:///packages GOSUMDB=off)
	fields='"WorkingDir": "/go",'
}

maven_inputs() {
	realpath "$(command -v javac)" "$(command -v mvn)" && has_version ' 25\b' javac --version &&
		has_version ' 3\.10\.' mvn --batch-mode --version && from_deps starter/maven starter
}
maven_image() {
	local javac mvn
	javac=$(realpath "$(command -v javac)")
	mvn=$(realpath "$(command -v mvn)")
	copy "${javac%/bin/*}" /opt/java ./jmods ./man ./docs ./legal ./include src.zip classes_nocoops.jsa 'libawt_xawt.so' 'libfontmanager.so'
	copy "${mvn%/bin/*}" /usr/share/maven ./man
	ln -s /opt/java/bin/java /usr/share/maven/bin/mvn "$root/usr/local/bin"
	copy .cache/starter/maven /packages _remote.repositories '*.lastUpdated' resolver-status.properties
	echo '<settings><mirrors><mirror><id>central</id><mirrorOf>*</mirrorOf><url>file:///packages</url></mirror></mirrors></settings>' \
		>"$root/usr/share/maven/conf/settings.xml"
	variables+=(JAVA_HOME=/opt/java MAVEN_OPTS=-XX:TieredStopAtLevel=1)
}

dotnet_inputs() { from_deps dotnet dotnet; }
dotnet_image() { # It has no NuGet packages.
	copy .cache/dotnet/lib/dotnet /usr/share/dotnet '*.resources.dll' '*/ref/*.xml' FSharp DotnetTools 'TestHost*' ./templates
	ln -s /usr/share/dotnet/dotnet "$root/usr/local/bin"
	user app 1654 1654
	# .NET loads OpenSSL only when it runs, so ldd does not name it.
	ldd /usr/bin/openssl | grep -oP '\s\K/\S+' | xargs cp --dereference --parents --target-directory "$root"
	variables+=(DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 DOTNET_NOLOGO=true DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_GENERATE_ASPNET_CERTIFICATE=false)
	variables+=(DOTNET_RUNNING_IN_CONTAINER=true ASPNETCORE_HTTP_PORTS=8080 APP_UID=1654)
}

postgres_home() { find /usr/lib/postgresql -mindepth 1 -maxdepth 1 | sort -V | tail -1; }
postgres_inputs() { "$(postgres_home)/bin/postgres" --version && cat "$here/postgres.sh"; }
postgres_image() {
	local home program
	home=$(postgres_home)
	for program in bin/{initdb,postgres,psql,pg_isready,pg_ctl,pg_dump,pg_restore} lib/{plpgsql,dict_snowball}.so; do
		install -D "$home/$program" "$root$home/$program"
	done
	ln -s "$home"/bin/{initdb,postgres,psql,pg_isready,pg_ctl,pg_dump,pg_restore} "$root/usr/local/bin"
	same "${home/lib/share}" ./man
	install -D -m 644 /usr/share/zoneinfo/UTC "$root/usr/share/zoneinfo/UTC"
	programs /usr/bin/locale /usr/bin/setpriv
	install "$here/postgres.sh" "$root/usr/local/bin/docker-entrypoint.sh"
	user postgres 70 70
	chmod 666 "$root/etc/passwd" # see postgres.sh
	install -d -m 1777 -o 70 -g 70 "$root"/var/{lib/postgresql/data,run/postgresql}
	variables+=(PGDATA=/var/lib/postgresql/data)
	fields='"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"], "StopSignal": "SIGINT", "Volumes": {"/var/lib/postgresql/data": {}},'
}

redis_inputs() { redis-server --version && cat "$here/redis.sh"; }
redis_image() {
	programs "$(command -v redis-server)" "$(command -v redis-cli)" /usr/bin/setpriv
	install "$here/redis.sh" "$root/usr/local/bin/docker-entrypoint.sh"
	user redis 999 1000
	install -d -o 999 -g 1000 "$root/data"
	fields='"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["redis-server"], "WorkingDir": "/data", "Volumes": {"/data": {}},'
}

json_list() { printf '"%s",' "$@" | sed 's/,$//'; }

build() { # writes $folder/image.tar in the format of "docker save"
	root=$folder/root
	base
	"${kind}_image"
	libraries
	(
		cd "$folder"
		tar -C root --create --numeric-owner --file layer.tar .
		cat >config.json <<-END
			{"os": "linux", "architecture": "$(go env GOHOSTARCH)", "config": {$fields "Env": [$(json_list "${variables[@]}")]},
			"rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -d ' ' -f 1)"]}}
		END
		echo "[{\"Config\": \"config.json\", \"Layers\": [\"layer.tar\"], \"RepoTags\": [$(json_list "${names[@]}")]}]" >manifest.json
		tar --create --remove-files --file image.tar manifest.json config.json layer.tar
		rm -rf root project modules
	)
}

set -- "${1#docker.io/library/}"
case $1 in
python:3.15-slim | python:3.15-alpine) kind=python version=3.15 names=(python:3.15-{slim,alpine}) ;;
python:3.13-slim | python:3.13-alpine) kind=python version=3.13 names=(python:3.13-{slim,alpine}) ;; # of the previous release
node:26-slim | node:26-alpine) kind=node names=(node:26-{slim,alpine}) ;;
golang:1.27 | golang:1.27-alpine) kind=golang names=(golang:1.27{,-alpine}) ;;
maven:3.10-eclipse-temurin-25) kind=maven names=("$1") ;;
mcr.microsoft.com/dotnet/sdk:10.0) kind=dotnet names=("$1") ;;
postgres:17-alpine) kind=postgres names=("$1") ;;
redis:7-alpine) kind=redis names=("$1") ;;
*) echo "there is no stand-in for the image $1: add one to $0" >&2; exit 2 ;;
esac
inputs=$("${kind}_inputs")
# The key has only the functions that this image uses, so a change of another image does not build it again.
cached "image-$kind" "$inputs ${names[*]} ${variables[*]} $(declare -f copy same programs user base libraries build "${kind}_image")" build >&2
echo "$folder/image.tar"
