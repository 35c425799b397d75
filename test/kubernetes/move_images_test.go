//go:build kubernetes

package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	checkoutSample = "../../samples/checkout"
	nodeModules    = "../docs/node_modules"
)

// checkoutImage returns the archive of one image with the three apps of the checkout sample.
func checkoutImage(t *testing.T) string {
	t.Helper()
	prices := filepath.Join(t.TempDir(), "prices")
	build := exec.Command("go", "build", "-o", prices, checkoutSample+"/prices/main.go")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	require.NoError(t, err, string(out))

	f := newFiles(t)
	f.add(prices, "/app/prices")
	f.addPython()
	f.add(checkoutSample+"/payment/app.py", "/app/payment.py")
	f.addNode()
	f.directory(checkoutSample+"/shop", "/app")
	for _, name := range []string{"worker.mjs", "receiver.mjs", "schedule.mjs"} {
		f.add("testdata/move/"+name, "/app/"+name)
	}
	f.directory(find(t, nodeModules), "/app/node_modules")
	return f.save("localhost/checkout:1")
}

// postgresImage returns the archive of an image with Debian's PostgreSQL, which creates an empty database in /data.
func postgresImage(t *testing.T) string {
	t.Helper()
	versions, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	require.NoError(t, err)
	require.NotEmpty(t, versions, "Debian's package postgresql is missing")
	bin := filepath.Dir(versions[0])
	home := filepath.Dir(bin)
	share := strings.Replace(home, "/lib/", "/share/", 1)
	f := newFiles(t)
	for _, path := range []string{"/bin/sh", "/usr/bin/locale", bin + "/initdb", bin + "/postgres", home + "/lib/plpgsql.so", home + "/lib/dict_snowball.so"} {
		f.program(path, path)
	}
	f.program(bin+"/psql", "/usr/bin/psql")
	f.directory(share, share, "man")
	f.add("/usr/share/zoneinfo/UTC", "/usr/share/zoneinfo/UTC")
	f.add("testdata/move/passwd", "/etc/passwd") // initdb needs its user to have a name
	f.add("../../LICENSE", "/app/LICENSE")       // creates the working directory
	return f.save("localhost/postgres:1", "/bin/sh", "-ec", bin+`/initdb --pgdata /data/db --auth trust --encoding UTF8 --no-sync
		echo 'host all all all trust' >> /data/db/pg_hba.conf
		exec `+bin+`/postgres -D /data/db -h '*' -k '' -F "$@"`)
}
