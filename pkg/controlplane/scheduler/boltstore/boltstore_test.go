package boltstore_test

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/boltstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func opener(t *testing.T, dir string) func() scheduler.Store {
	t.Helper()
	var open *boltstore.Store
	closeOpen := func() {
		if open != nil {
			require.NoError(t, open.Close())
		}
	}
	t.Cleanup(closeOpen)
	return func() scheduler.Store {
		closeOpen()
		var err error
		open, err = boltstore.Open(filepath.Join(dir, "data", "jobs.db"))
		require.NoError(t, err)
		return open
	}
}

func TestSuite(t *testing.T) {
	storetest.Run(t, func(t *testing.T) storetest.Subject {
		t.Helper()
		return storetest.Subject{Open: opener(t, t.TempDir())}
	})
}

func TestDamagedFile(t *testing.T) {
	for name, intact := range map[string]int{"header": 0, "pages": 2 * os.Getpagesize()} {
		path := filepath.Join(t.TempDir(), "jobs.db")
		store, err := boltstore.Open(path)
		require.NoError(t, err)
		require.NoError(t, store.Close())
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		copy(content[intact:], bytes.Repeat([]byte{0x55}, len(content)))
		require.NoError(t, os.WriteFile(path, content, 0o600))

		for range 2 { // the first attempt must leave no lock behind
			_, err = boltstore.Open(path)
			require.ErrorContains(t, err, "move it away", name)
		}
		after, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(content, after))
	}
}

// childVariable gives its directory to the process that is killed.
const childVariable = "BOLTSTORE_TEST_FOLDER"

func TestAcknowledgedJobsSurviveAKill(t *testing.T) {
	if dir := os.Getenv(childVariable); dir != "" {
		scheduleUntilKilled(t, dir)
	}
	dir, acknowledged := t.TempDir(), map[string]bool{}
	for round := range 3 {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=2m")
		child.Env = append(os.Environ(), childVariable+"="+dir)
		output, err := child.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, child.Start())
		for lines, n := bufio.NewScanner(output), 0; lines.Scan(); n++ {
			require.True(t, strings.HasPrefix(lines.Text(), "app||"), lines.Text())
			acknowledged[lines.Text()] = true
			if n == 100+37*round {
				require.NoError(t, child.Process.Kill())
			}
		}
		require.Error(t, child.Wait())
	}
	require.Greater(t, len(acknowledged), 300)

	s := scheduler.New(opener(t, dir)(), scheduler.Options{})
	go s.Run(t.Context())
	require.NoError(t, s.WaitReady(t.Context()))
	status, err := s.Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, status.Jobs, status.Waiting, "all are about to fire")
	for r, err := range schedulerapi.All(t.Context(), s.Admin(), schedulerapi.ListRequest{}) {
		require.NoError(t, err)
		delete(acknowledged, r.Key.String())
	}
	assert.Empty(t, acknowledged)
}

func scheduleUntilKilled(t *testing.T, dir string) {
	t.Helper()
	s := scheduler.New(opener(t, dir)(), scheduler.Options{})
	for caller := range 8 {
		go func() {
			assert.NoError(t, s.WaitReady(t.Context()))
			for i := 0; ; i++ {
				key := schedulerapi.Key{Namespace: "default", AppID: "shop", Name: fmt.Sprint(os.Getpid(), "-", caller, "-", i)}
				_, err := s.ScheduleJob(t.Context(), &pb.ScheduleJobRequest{Name: key.Name, Metadata: key.Metadata(), Job: &pb.Job{DueTime: new("0s")}, Overwrite: true})
				if !assert.NoError(t, err) {
					return
				}
				fmt.Println(key)
			}
		}()
	}
	t.Fatal(s.Run(t.Context()))
}

func TestNotesByPrefix(t *testing.T) {
	store, err := boltstore.Open(filepath.Join(t.TempDir(), "jobs"))
	require.NoError(t, err)
	defer store.Close()
	for _, key := range []string{"a/1", "a/2", "b/1"} {
		require.NoError(t, store.SetNote(t.Context(), key, "text"))
	}
	require.NoError(t, store.DeleteNotes(t.Context(), "a/1"))
	notes, err := store.Notes(t.Context(), "a/")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a/2": "text"}, notes)
}
