package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

var (
	overloadDuration = flag.Duration("overload", 30*time.Second, "how long BenchmarkOverload exceeds the capacity")
	calmDuration     = flag.Duration("calm", 10*time.Second, "how long BenchmarkOverload offers half of the capacity, before and after that")
	saveDuration     = flag.Duration("save-time", 40*time.Millisecond, "how long the server of BenchmarkOverload takes for each row")
)

// slowWrites makes each saved row occupy its connection, so that shared round trips cannot raise the capacity.
const slowWrites = `
CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(%f); RETURN NEW; END';
CREATE TRIGGER slow BEFORE INSERT ON state FOR EACH ROW EXECUTE FUNCTION slow()`

// BenchmarkOverload offers a multiple of the saves that PostgreSQL can carry, as pgbench measures it.
func BenchmarkOverload(b *testing.B) {
	for _, multiple := range []float64{2, 10} {
		forEachBuild(b, fmt.Sprintf("%gx", multiple), func(ctx context.Context, b *testing.B, run *bench) {
			b.Helper()
			store := newCabledStore(ctx, b, run, postgresStore)
			sidecar := store.sidecar(ctx, b, run)
			_, err := store.postgres.Exec(ctx, fmt.Sprintf(slowWrites, saveDuration.Seconds()))
			require.NoError(b, err)
			capacity := store.pgbench(ctx, b, 1, *calmDuration/2)

			began := time.Now().Add(*calmDuration)
			ended := began.Add(*overloadDuration)
			before := planSaves("before", began.Add(-*calmDuration), *calmDuration, capacity/2)
			during := planSaves("during", began, *overloadDuration, capacity*multiple)
			after := planSaves("after", ended, *calmDuration, capacity/2)
			all := slices.Concat(before, during, after)
			var lag time.Duration
			peak, err := sidecar.peakUntil(ctx, func(ctx context.Context) error {
				lag = all.offer(ctx, sidecar.addr)
				return nil
			})
			require.NoError(b, err)
			usual := before.with(http.StatusNoContent)
			require.Len(b, usual.latencies, len(before), "saves fail at half of the capacity")
			all.checkEffects(ctx, b, store)

			saved, refused := during.with(http.StatusNoContent), during.with(http.StatusTooManyRequests)
			// A collapse takes some seconds to develop, and a good first half must not hide it.
			halfway := began.Add(*overloadDuration / 2)
			goodput := min(all.goodput(began, halfway), all.goodput(halfway, ended))
			b.ReportMetric(capacity, "saves/s-capacity")
			b.ReportMetric(100*goodput/capacity, "%-of-capacity(goal:≥90)")
			b.ReportMetric(after.secondsUntilNormal(2*usual.percentile(90)), "s-until-normal(goal:≤5)")
			for name, l := range map[string]load{"saved": saved, "refused": refused} {
				b.ReportMetric(float64(len(l.latencies)), name)
				b.ReportMetric(millis(l.percentile(50)), "ms-"+name+"-p50")
				b.ReportMetric(millis(l.percentile(99)), "ms-"+name+"-p99")
			}
			b.ReportMetric(float64(len(during)-len(saved.latencies)-len(refused.latencies)), "failed")
			b.ReportMetric(millis(lag), "ms-generator-lag")
			b.ReportMetric(mebi(int64(peak)), "MiB")
			if i := slices.IndexFunc(all, func(s *offeredSave) bool { return s.failure != "" }); i >= 0 {
				b.Logf("the first failure, of %s: %s", all[i].key, all[i].failure)
			}
		})
	}
}

// offeredSave is one request of an open-loop load.
type offeredSave struct {
	key string
	due time.Time
	// took counts from due, so that a late generator cannot hide a slow sidecar.
	took       time.Duration
	status     int // 0 without a response
	retryAfter string
	failure    string // empty if the request was saved or refused
}

// offeredSaves are sorted by their due times.
type offeredSaves []*offeredSave

func planSaves(name string, from time.Time, d time.Duration, perSecond float64) offeredSaves {
	saves := make(offeredSaves, max(int(perSecond*d.Seconds()), 1))
	for i := range saves {
		saves[i] = &offeredSave{key: fmt.Sprint(name, "-", i), due: from.Add(time.Duration(int(d) / len(saves) * i))}
	}
	return saves
}

// offer sends each request when it is due, whether or not the earlier ones have ended. It waits for all responses, and
// returns the most that it was behind its schedule.
func (saves offeredSaves) offer(ctx context.Context, addr string) (lag time.Duration) {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	var requests sync.WaitGroup
	for _, s := range saves {
		time.Sleep(time.Until(s.due))
		lag = max(lag, time.Since(s.due))
		requests.Go(func() {
			if err := s.send(ctx, client, addr); err != nil {
				s.failure = err.Error()
			}
			s.took = time.Since(s.due)
		})
	}
	requests.Wait()
	return lag
}

func (s *offeredSave) send(ctx context.Context, client *http.Client, addr string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+statePath, strings.NewReader(saveBody(s.key)))
	if err != nil {
		return err
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	s.status = res.StatusCode
	s.retryAfter = res.Header.Get("Retry-After")
	body, err := io.ReadAll(res.Body)
	if s.status != http.StatusNoContent && s.status != http.StatusTooManyRequests {
		return fmt.Errorf("%s: %s", res.Status, body)
	}
	return err
}

// with returns the latencies of the responses with a status.
func (saves offeredSaves) with(status int) (l load) {
	for _, s := range saves {
		if s.status == status {
			l.latencies = append(l.latencies, s.took)
		}
	}
	slices.Sort(l.latencies)
	return l
}

// goodput returns the successful responses per second that have arrived between two times.
func (saves offeredSaves) goodput(from, to time.Time) float64 {
	n := 0
	for _, s := range saves {
		if at := s.due.Add(s.took); s.status == http.StatusNoContent && !at.Before(from) && at.Before(to) {
			n++
		}
	}
	return float64(n) / to.Sub(from).Seconds()
}

// secondsUntilNormal returns the end of the last second in which a request has not succeeded, or whose p90 exceeds the
// limit. The result is infinite if no normal second follows.
func (saves offeredSaves) secondsUntilNormal(limit time.Duration) float64 {
	secondOf := func(s *offeredSave) int { return int(s.due.Sub(saves[0].due).Seconds()) }
	seconds := make([]offeredSaves, secondOf(saves[len(saves)-1])+1)
	for _, s := range saves {
		seconds[secondOf(s)] = append(seconds[secondOf(s)], s)
	}
	normalFrom := math.Inf(1)
	for i, second := range slices.Backward(seconds) {
		saved := second.with(http.StatusNoContent)
		if len(saved.latencies) < len(second) || saved.percentile(90) > limit {
			break
		}
		normalFrom = float64(i)
	}
	return normalFrom
}

// checkEffects compares the responses with the table. A request that has failed may or may not have had an effect.
func (saves offeredSaves) checkEffects(ctx context.Context, b *testing.B, store *cabledStore) {
	b.Helper()
	rows, err := store.postgres.Query(ctx, "SELECT key FROM state")
	require.NoError(b, err)
	keys, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(b, err)
	slices.Sort(keys)
	for _, s := range saves {
		_, stored := slices.BinarySearch(keys, "shop||"+s.key)
		switch s.status {
		case http.StatusNoContent:
			require.True(b, stored, "%s was acknowledged, but is not stored", s.key)
		case http.StatusTooManyRequests:
			require.False(b, stored, "%s was refused, but is stored", s.key)
			require.NotEmpty(b, s.retryAfter, "%s was refused without Retry-After", s.key)
		}
	}
}

func TestOfferedSaves(t *testing.T) {
	began := time.Now()
	saves := planSaves("key", began, 4*time.Second, 5)
	for _, s := range saves {
		s.status = http.StatusNoContent
	}
	require.Zero(t, saves.secondsUntilNormal(time.Second))

	saves[2].status = http.StatusTooManyRequests
	require.InDelta(t, 1, saves.secondsUntilNormal(time.Second), 0)

	saves[12].took = 2 * time.Second
	require.InDelta(t, 3, saves.secondsUntilNormal(time.Second), 0)
	require.InDelta(t, 18./4, saves.goodput(began, began.Add(4*time.Second)), 0, "one is refused, and one ends later")

	saves[19].status = 0
	require.True(t, math.IsInf(saves.secondsUntilNormal(time.Second), 1))
}
