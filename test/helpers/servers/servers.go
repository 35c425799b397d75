// Package servers starts database servers for tests. Each server uses a free port and a
// temporary directory, and stops when the test ends.
package servers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Redis starts a Redis server and returns its address, host:port.
func Redis(tb testing.TB) string {
	tb.Helper()
	program := find(tb, "redis-server")
	return start(tb, "", func(dir, port string) *exec.Cmd {
		return exec.Command(program, "--bind", "127.0.0.1", "--port", port, "--dir", dir, "--save", "", "--appendonly", "no")
	}, func(address string) error {
		return talk(address, "PING\r\n", "+PONG")
	})
}

// Postgres starts a PostgreSQL server and returns the connection string of an
// empty database.
func Postgres(tb testing.TB) string {
	tb.Helper()
	return startPostgres(tb, PostgresProgram(tb, "initdb"), PostgresProgram(tb, "postgres"), PostgresProgram(tb, "pg_isready"))
}

// PGVector is Postgres for a server on which the extension pgvector can be created.
func PGVector(tb testing.TB) string {
	tb.Helper()
	tier.Second(tb, "needs pgvector")
	bin, err := filepath.EvalSymlinks(inProject(tb, ".cache/pgvector/bin")) // the server's account may not see the project
	if err != nil {
		tb.Fatalf("pgvector is not installed: run make deps: %v", err)
	}
	return startPostgres(tb, filepath.Join(bin, "initdb"), filepath.Join(bin, "postgres"), filepath.Join(bin, "pg_isready"))
}

func startPostgres(tb testing.TB, initdb, server, ready string) string {
	tb.Helper()
	address := start(tb, "postgres", func(dir, port string) *exec.Cmd {
		data := filepath.Join(dir, "data")
		run(tb, "postgres", dir, initdb, "--pgdata", data, "--username", "postgres", "--auth", "trust", "--encoding", "UTF8", "--no-sync")
		return exec.Command(server, "-D", data, "-p", port, "-c", "listen_addresses=127.0.0.1",
			"-c", "unix_socket_directories=", "-c", "fsync=off")
	}, func(address string) error {
		host, port, _ := net.SplitHostPort(address)
		return exec.Command(ready, "-h", host, "-p", port).Run()
	})
	return "postgres://postgres@" + address + "/postgres?sslmode=disable"
}

// PostgresProgram returns the path of a program that comes with PostgreSQL, such as pg_dump.
func PostgresProgram(tb testing.TB, name string) string {
	tb.Helper()
	return find(tb, name, debianPostgres)
}

const debianPostgres = "/usr/lib/postgresql/*/bin"

// MySQL starts a MariaDB server, which is compatible with MySQL. It returns the data
// source name for the Go driver, without a database.
func MySQL(tb testing.TB) string {
	tb.Helper()
	const debian = "/usr/sbin"
	install, server, admin := find(tb, "mariadb-install-db"), find(tb, "mariadbd", debian), find(tb, "mariadb-admin")
	address := start(tb, "mysql", func(dir, port string) *exec.Cmd {
		data := filepath.Join(dir, "data")
		run(tb, "mysql", dir, install, "--no-defaults", "--datadir="+data, "--auth-root-authentication-method=normal", "--skip-test-db")
		return exec.Command(server, "--no-defaults", "--datadir", data, "--skip-networking=0", "--bind-address=127.0.0.1",
			"--character-set-server=utf8mb4", "--collation-server=utf8mb4_general_ci", // the defaults of Debian
			"--port", port, "--socket", filepath.Join(dir, "socket"), "--pid-file", filepath.Join(dir, "pid"))
	}, func(address string) error {
		host, port, _ := net.SplitHostPort(address)
		return exec.Command(admin, "--no-defaults", "-h", host, "-P", port, "-u", "root", "ping").Run()
	})
	return "root@tcp(" + address + ")/"
}

// Memcached starts a memcached server and returns its address, host:port.
func Memcached(tb testing.TB) string {
	tb.Helper()
	program := find(tb, "memcached")
	return start(tb, "", func(_, port string) *exec.Cmd {
		return exec.Command(program, "--listen", "127.0.0.1", "--port", port, "--user", "nobody")
	}, func(address string) error {
		return talk(address, "version\r\n", "VERSION")
	})
}

// Etcd starts an etcd server and returns its address, host:port.
func Etcd(tb testing.TB) string {
	tb.Helper()
	program := find(tb, "etcd")
	return start(tb, "", func(dir, port string) *exec.Cmd {
		url, peers := "http://127.0.0.1:"+port, "http://127.0.0.1:"+FreePort(tb)
		return exec.Command(program, "--data-dir", filepath.Join(dir, "data"), "--listen-client-urls", url, "--advertise-client-urls", url,
			"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers, "--unsafe-no-fsync")
	}, func(address string) error {
		return talk(address, "GET /health HTTP/1.0\r\n\r\n", "HTTP/1.0 200")
	})
}

// DynamoDB starts an emulator of Amazon DynamoDB with a table whose key is a string. It returns the
// URL of the emulator.
func DynamoDB(tb testing.TB, table, key string) string {
	tb.Helper()
	node, program := find(tb, "node"), nodePackage(tb, "dynalite/cli.js")
	address := start(tb, "", func(_, port string) *exec.Cmd {
		return exec.Command(node, program, "--host", "127.0.0.1", "--port", port, "--createTableMs", "0")
	}, func(address string) error {
		return createTable("http://"+address, table, key)
	})
	return "http://" + address
}

func createTable(url, table, key string) error {
	body := fmt.Sprintf(`{"TableName":%q,"BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[{"AttributeName":%q,"AttributeType":"S"}],
		"KeySchema":[{"AttributeName":%[2]q,"KeyType":"HASH"}]}`, table, key)
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-amz-json-1.0")
	request.Header.Set("X-Amz-Target", "DynamoDB_20120810.CreateTable")
	request.Header.Set("X-Amz-Date", "20260101T000000Z")
	request.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/dynamodb/aws4_request, SignedHeaders=host, Signature=any")
	response, err := new(http.Client).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("create table %s: %s: %s", table, response.Status, text)
	}
	return nil
}

// nodePackage returns the path of a file in the Node.js packages of test/helpers/servers.
func nodePackage(tb testing.TB, file string) string {
	tb.Helper()
	path := inProject(tb, "test/helpers/servers/node_modules/"+file)
	if _, err := os.Stat(path); err != nil {
		tb.Fatalf("%v: run make deps", err)
	}
	return path
}

// conda returns the directory with the programs that .ci/deps installs from conda-forge.
func conda(tb testing.TB) string {
	tb.Helper()
	return inProject(tb, ".cache/conda/bin")
}

// inProject returns the absolute form of a path that is relative to the directory of go.mod.
func inProject(tb testing.TB, path string) string {
	tb.Helper()
	root, err := os.Getwd() // the directory of the test
	if err != nil {
		tb.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil || root == filepath.Dir(root) {
			break
		}
		root = filepath.Dir(root)
	}
	return filepath.Join(root, path)
}

// firstTier are the programs that "make test" installs.
var firstTier = []string{"redis-server", "initdb", "postgres", "pg_isready"}

// find returns the path of a program in PATH or in one of the directories. It fails the test
// if the program is missing, because nobody would notice a skipped test. A program that
// is not in firstTier moves the test to the second tier, even if it is installed.
func find(tb testing.TB, program string, dirs ...string) string {
	tb.Helper()
	if !slices.Contains(firstTier, program) {
		tier.Second(tb, "needs "+program)
	}
	if path, err := exec.LookPath(program); err == nil {
		return path
	}
	for _, directory := range dirs {
		if paths, _ := filepath.Glob(filepath.Join(directory, program)); len(paths) > 0 {
			return paths[len(paths)-1] // the newest version
		}
	}
	tb.Fatalf("%s is not installed: run make deps", program)
	return ""
}

// start runs a server, waits until it is ready, and stops it when the test ends.
func start(tb testing.TB, account string, command func(dir, port string) *exec.Cmd, ready func(address string) error) string {
	tb.Helper()
	const attempts = 3 // another process may take the port first
	for attempt := 1; ; attempt++ {
		dir, port := directory(tb, account), FreePort(tb)
		var output bytes.Buffer
		cmd := command(dir, port)
		cmd.Stdout, cmd.Stderr = &output, &output
		setUser(tb, cmd, account)
		setDir(cmd, dir)
		if err := cmd.Start(); err != nil {
			tb.Fatalf("start %s: %v", cmd.Path, err)
		}
		exited := make(chan struct{})
		go func() {
			_ = cmd.Wait() // the output says why the server ended
			close(exited)
		}()
		tb.Cleanup(func() { stop(cmd.Process, exited) })

		address := net.JoinHostPort("127.0.0.1", port)
		err := waitUntilReady(func() error { return ready(address) }, exited)
		if err == nil {
			tb.Cleanup(func() { logEarlyEnd(tb, cmd, exited, &output) })
			return address
		}
		stop(cmd.Process, exited)
		if attempt == attempts || !errors.Is(err, errEnded) {
			tb.Fatalf("%s: %v\n%s", cmd.Path, err, output.String())
		}
	}
}

// logEarlyEnd shows the last output of a server that has ended before its failed test.
func logEarlyEnd(tb testing.TB, cmd *exec.Cmd, exited <-chan struct{}, output *bytes.Buffer) {
	tb.Helper()
	const shown = 4096 // bytes
	select {
	case <-exited:
		if tb.Failed() {
			tb.Logf("%s ended during the test (%s):\n%s", cmd.Path, cmd.ProcessState, output.Bytes()[max(output.Len()-shown, 0):])
		}
	default:
	}
}

var errEnded = errors.New("the server has ended")

// waitUntilReady returns errEnded if the server exits. On a busy machine, RabbitMQ needs more than a minute to start.
func waitUntilReady(ready func() error, exited <-chan struct{}) error {
	deadline := time.After(4 * time.Minute)
	for {
		err := ready()
		if err == nil {
			return nil
		}
		select {
		case <-exited:
			return errEnded
		case <-deadline:
			return fmt.Errorf("the server is not ready after 4 minutes: %w", err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func stop(server *os.Process, exited <-chan struct{}) {
	terminate(server)
	select {
	case <-exited:
	case <-time.After(10 * time.Second):
		_ = server.Kill()
		<-exited
	}
}

// run runs a program that must succeed.
func run(tb testing.TB, account, dir, program string, args ...string) {
	tb.Helper()
	cmd := exec.Command(program, args...)
	setUser(tb, cmd, account)
	setDir(cmd, dir)
	if output, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, output)
	}
}

// setDir makes cmd write only into the directory. MariaDB deletes the files of other
// programs in a shared directory for temporary files.
func setDir(cmd *exec.Cmd, dir string) {
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "TMPDIR="+dir)
}

// directory creates a directory for the server. Other accounts cannot open tb.TempDir.
func directory(tb testing.TB, account string) string {
	tb.Helper()
	dir, err := os.MkdirTemp("", "server-*") //nolint:usetesting // see above
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	if account == "" || os.Geteuid() != 0 {
		return dir
	}
	uid, gid := ids(tb, account)
	if err := os.Chown(dir, uid, gid); err != nil {
		tb.Fatal(err)
	}
	return dir
}

func ids(tb testing.TB, account string) (uid, gid int) {
	tb.Helper()
	u, err := user.Lookup(account)
	if err != nil {
		tb.Fatalf("no account for the server: run make deps: %v", err)
	}
	uid, err = strconv.Atoi(u.Uid)
	if err != nil {
		tb.Fatal(err)
	}
	gid, err = strconv.Atoi(u.Gid)
	if err != nil {
		tb.Fatal(err)
	}
	return uid, gid
}

// talk sends a line and expects a response that begins with want.
func talk(address, line, want string) error {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := conn.Write([]byte(line)); err != nil {
		return err
	}
	response := make([]byte, len(want))
	if _, err := conn.Read(response); err != nil {
		return err
	}
	if string(response) != want {
		return fmt.Errorf("responded with %q", response)
	}
	return nil
}

// Models starts an emulator of the APIs of language models. The fixtures say how it responds. It
// returns the URL of the emulator.
func Models(tb testing.TB, fixtures string) string {
	tb.Helper()
	file := filepath.Join(tb.TempDir(), "fixtures.json")
	if err := os.WriteFile(file, []byte(fixtures), 0o600); err != nil {
		tb.Fatal(err)
	}
	node, program := find(tb, "node"), nodePackage(tb, "@copilotkit/aimock/dist/cli.js")
	address := start(tb, "", func(_, port string) *exec.Cmd {
		return exec.Command(node, program, "--port", port, "--fixtures", file)
	}, func(address string) error {
		return talk(address, "GET /health HTTP/1.0\r\n\r\n", "HTTP/1.1 200")
	})
	return "http://" + address
}
