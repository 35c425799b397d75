package sqlite

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

const killedFile = "TEST_SQLITE_KILLED" // if set, the test process writes to this file until it is killed

func TestAKilledProcessLosesNoAcknowledgedWrite(t *testing.T) {
	const writers = 16
	if file := os.Getenv(killedFile); file != "" {
		s := open(t, newStore(), file)
		var group errgroup.Group
		for writer := range writers {
			group.Go(func() (err error) {
				for n := 1; err == nil; n++ {
					if err = s.Multi(t.Context(), &state.TransactionalStateRequest{Operations: []state.TransactionalStateOperation{
						state.SetRequest{Key: fmt.Sprint("a", writer), Value: n}, state.SetRequest{Key: fmt.Sprint("b", writer), Value: n},
					}}); err == nil {
						_, err = fmt.Fprintln(os.Stdout, writer, n)
					}
				}
				return err
			})
		}
		t.Fatal(group.Wait())
	}

	file := filepath.Join(t.TempDir(), "state.db")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), killedFile+"="+file)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var acknowledged [writers]int
	count := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var writer, n int
		_, err := fmt.Sscan(lines.Text(), &writer, &n)
		require.NoError(t, err, lines.Text())
		acknowledged[writer] = n
		if count++; count == 300 {
			require.NoError(t, cmd.Process.Kill())
		}
	}
	require.Error(t, cmd.Wait())
	require.GreaterOrEqual(t, count, 300)

	s := open(t, newStore(), file)
	read := func(key string, writer int) int {
		got, err := s.Get(t.Context(), &state.GetRequest{Key: fmt.Sprint(key, writer)})
		require.NoError(t, err)
		n, _ := strconv.Atoi(string(got.Data)) // 0 without a value
		return n
	}
	for writer, n := range acknowledged {
		require.GreaterOrEqual(t, read("a", writer), n)
		require.Equal(t, read("a", writer), read("b", writer), "a transaction is whole")
	}
}
