package sqlstate_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// server has a table whose rows are numbered from 1. A delete takes a millisecond for each row that it looks at.
type server struct {
	rows    int
	timeout time.Duration
	log     lockedbuffer.Buffer
	fits    func(key string) bool

	mu       sync.Mutex
	claimed  time.Time
	position *string
	cleaned  int // all rows up to this one
	examined int
}

// run is the life of a sidecar.
func (s *server) run(t *testing.T, life time.Duration) {
	t.Helper()
	w := sqlstate.StartCleaner(t.Context(), telemetry.ForDriver(slog.New(slog.NewTextHandler(&s.log, nil))), sqlstate.CleanedTable{
		Name: "state", Exec: s.exec, Query: s.query,
		Notes: sqlstate.CleanupNotes{Get: "get", Delete: "delete", Put: "put", Claim: "claim", Fits: s.fits},
		Walk: &sqlstate.CleanupWalk{
			Seek:   func(_ string, offset int) string { return strconv.Itoa(offset) },
			Delete: func(condition string) string { return condition },
		},
	}, time.Hour)
	time.Sleep(life)
	w.Stop()
}

func number(text any) int {
	n, _ := strconv.Atoi(text.(string))
	return n
}

func (s *server) query(_ context.Context, value any, query string, args ...any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if query == "get" {
		if s.position == nil {
			return sql.ErrNoRows
		}
		*value.(*string) = *s.position
		return nil
	}
	row := number(query) + 1
	if len(args) > 0 {
		row += number(args[0])
	}
	if row > s.rows {
		return sql.ErrNoRows
	}
	*value.(*string) = strconv.Itoa(row)
	return nil
}

func (s *server) exec(_ context.Context, statement string, args ...any) (int64, error) {
	if strings.Contains(statement, " ") {
		return 0, s.deleteRange(statement, args)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch statement {
	case "put":
		s.position = new(args[1].(string))
	case "delete":
		s.position = nil
	case "claim":
		if time.Since(s.claimed).Milliseconds() <= args[1].(int64) {
			return 0, nil
		}
		s.claimed = time.Now()
	}
	return 1, nil
}

func (s *server) deleteRange(condition string, args []any) error {
	after, last := 0, s.rows
	if strings.Contains(condition, ">") {
		after = number(args[0])
	}
	if strings.Contains(condition, "<=") {
		last = number(args[len(args)-1])
	}
	needs := time.Duration(last-after) * time.Millisecond
	time.Sleep(min(needs, s.timeout))
	if needs > s.timeout {
		return errors.New("statement timeout")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.examined += last - after
	if after <= s.cleaned {
		s.cleaned = max(s.cleaned, last)
	}
	return nil
}

func TestShortLivedSidecarsFinishALongPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{rows: 200_000, timeout: time.Minute}
		s.run(t, 2*time.Minute)
		require.Positive(t, s.cleaned)
		require.Less(t, s.cleaned, s.rows)
		for range 20 {
			s.run(t, 2*time.Minute)
		}
		require.Equal(t, s.rows, s.cleaned)
		require.InEpsilon(t, s.rows, s.examined, 0.1, "each has continued the pass, and none has begun another")
		require.Nil(t, s.position)
	})
}

func TestOneSidecarCleansInEachInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{rows: 100_000, timeout: time.Minute}
		var sidecars sync.WaitGroup
		for range 5 {
			sidecars.Go(func() { s.run(t, 90*time.Minute) })
		}
		sidecars.Wait()
		require.Equal(t, 2*s.rows, s.examined)
	})
}

func TestStepsShrinkToTheStatementTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{rows: 5000, timeout: 10 * time.Millisecond}
		s.run(t, time.Minute)
		require.Equal(t, s.rows, s.cleaned)
		require.Empty(t, s.log.String())
	})
}

func TestAPassThatCannotGoOnIsLoggedEachMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{rows: 5000}
		s.run(t, 3*time.Minute)
		require.Equal(t, 3, strings.Count(s.log.String(), "Cannot delete the expired rows of the table state: statement timeout"))
	})
}

func TestATableWhoseKeysAreTooShortIsCleanedWithoutNotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{rows: 10_000, timeout: time.Minute, fits: func(key string) bool { return len(key) <= 20 }}
		s.run(t, 90*time.Minute)
		require.Equal(t, 2*s.rows, s.examined)
		require.Zero(t, s.claimed)
	})
}
