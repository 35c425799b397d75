package process

import (
	"net"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestShellsThatEndWithTheCommand(t *testing.T) {
	for _, c := range []struct {
		line, parent string
		ends         bool
	}{
		{"-zsh", "-zsh", true},
		{"/bin/bash ci.sh", "/bin/bash ci.sh", true},
		{"/bin/sh -c dapr test up -f .", "node a.test.js", true},
		{"/bin/sh -c cd .. && dapr test up -f . 2>&1 | tee log", "node a.test.js", true},
		{`C:\Windows\system32\cmd.exe /d /s /c "dapr test up -f ."`, "node a.test.js", true},
		{"/bin/bash ci.sh", "-zsh", false},
		{"python3 -m pytest", "python3 -m pytest", false}, // a forked worker
		{`sh -c eval "$(dapr test up -o sh)"`, "make", false},
		{"sh -c dapr test up >env.json && npm test", "make", false},
		{"sh -c dapr test up >env.json\nnpm test", "make", false},
		{"sh -c . ./setup.sh", "make", false},
		{`C:\Windows\system32\cmd.exe`, "explorer.exe", false},
		{"", "", false},
	} {
		assert.Equal(t, c.ends, endsWithCommand(c.line, c.parent, "test up"), c.line)
	}
}

func TestDescends(t *testing.T) {
	assert.True(t, Descends(os.Getpid(), os.Getppid()))
	assert.False(t, Descends(os.Getppid(), os.Getpid()))
}

func TestClient(t *testing.T) {
	if runtime.GOOS == "darwin" {
		t.Skip("it cannot tell the two ends of a connection within one process apart")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	from, to := conn.LocalAddr().(*net.TCPAddr).Port, l.Addr().(*net.TCPAddr).Port
	assert.Equal(t, os.Getpid(), ClientOf(from, to, nil))
	assert.Zero(t, ClientOf(from, from, nil))
}
