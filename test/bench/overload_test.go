package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	overloadDuration = flag.Duration("overload", 2*time.Minute, "how long BenchmarkOverload exceeds the capacity")
	calmDuration     = flag.Duration("calm", 10*time.Second, "how long BenchmarkOverload offers half of the capacity, before that")
	saveDuration     = flag.Duration("save-time", 40*time.Millisecond, "how long each of four connections takes for a save in BenchmarkOverload")
)

// patientCaller is longer than a request waits in the sidecar.
const patientCaller = 70 * time.Second

// BenchmarkOverload offers more saves than a server can carry: at once, or for a long time.
func BenchmarkOverload(b *testing.B) {
	for _, kind := range slowServers {
		forEachBuild(b, kind.name+"/burst", func(ctx context.Context, b *testing.B, run *bench) {
			b.Helper()
			server := kind.start(ctx, b, run)
			const secondsOfWork = 50
			server.offerAfterCalm(ctx, b, time.Second, secondsOfWork, patientCaller, "refused(goal:0)")
		})
		for _, callers := range []struct {
			name     string
			patience time.Duration
		}{{"waiting", patientCaller}, {"leaving", 5 * time.Second}} {
			forEachBuild(b, kind.name+"/"+callers.name, func(ctx context.Context, b *testing.B, run *bench) {
				b.Helper()
				server := kind.start(ctx, b, run)
				saves := server.offerAfterCalm(ctx, b, *overloadDuration, 10, callers.patience, "refused")
				began, ended := saves[0].due, saves[0].due.Add(*overloadDuration)
				b.ReportMetric(100*saves.goodput(began, ended)/server.capacity, "%-of-capacity(goal:≥90)")
				// A collapse takes some seconds to develop, and a good first half must not hide it.
				b.ReportMetric(100*saves.goodput(began.Add(*overloadDuration/2), ended)/server.capacity, "%-in-second-half")
			})
		}
	}
}

// offerAfterCalm offers half of the capacity, and then a multiple of it for some time. It checks the effects, and reports
// and returns the latter saves.
func (server slowServer) offerAfterCalm(ctx context.Context, b *testing.B, d time.Duration, multiple float64, patience time.Duration, refusedUnit string) offeredSaves {
	b.Helper()
	before := planSaves("before", time.Now(), *calmDuration, server.capacity/2)
	during := planSaves("during", time.Now().Add(*calmDuration), d, server.capacity*multiple)
	all := slices.Concat(before, during)
	var lag time.Duration
	peak, err := server.sidecar.peakUntil(ctx, func(ctx context.Context) error {
		lag = all.offer(ctx, server, patience)
		return nil
	})
	require.NoError(b, err)
	require.Len(b, before.with(http.StatusNoContent).latencies, len(before), "saves fail at half of the capacity")
	all.checkEffects(b, server)

	saved, refused := during.with(http.StatusNoContent), during.with(http.StatusTooManyRequests)
	b.ReportMetric(server.capacity, "saves/s-capacity")
	b.ReportMetric(float64(len(saved.latencies)), "saved")
	b.ReportMetric(millis(saved.percentile(50)), "ms-saved-p50")
	b.ReportMetric(float64(len(refused.latencies)), refusedUnit)
	b.ReportMetric(float64(len(during)-len(saved.latencies)-len(refused.latencies)), "failed")
	b.ReportMetric(millis(lag), "ms-generator-lag")
	b.ReportMetric(mebi(int64(peak)), "MiB")
	if i := slices.IndexFunc(all, func(s *offeredSave) bool { return s.failure != "" }); i >= 0 {
		b.Logf("the first failure, of %s: %s", all[i].key, all[i].failure)
	}
	return during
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
func (saves offeredSaves) offer(ctx context.Context, server slowServer, patience time.Duration) (lag time.Duration) {
	// With a connection for each waiting request, the generator would run out of ports.
	h2c := &http.Transport{Protocols: new(http.Protocols)}
	h2c.Protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: h2c, Timeout: patience}
	defer client.CloseIdleConnections()
	var requests sync.WaitGroup
	for _, s := range saves {
		time.Sleep(time.Until(s.due))
		lag = max(lag, time.Since(s.due))
		requests.Go(func() {
			if err := s.send(ctx, client, server); err != nil {
				s.failure = err.Error()
			}
			s.took = time.Since(s.due)
		})
	}
	requests.Wait()
	return lag
}

func (s *offeredSave) send(ctx context.Context, client *http.Client, server slowServer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+server.sidecar.addr+server.path, strings.NewReader(server.body(s.key)))
	if err != nil {
		return err
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	s.status = res.StatusCode
	if s.status == http.StatusOK { // the success of a binding
		s.status = http.StatusNoContent
	}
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

// checkEffects compares the responses with the stored keys. A request that has failed may or may not have had an effect.
func (saves offeredSaves) checkEffects(b *testing.B, server slowServer) {
	b.Helper()
	keys, err := server.stored()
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
	saves[2].status = http.StatusTooManyRequests
	saves[12].took = 2 * time.Second
	require.InDelta(t, 18./4, saves.goodput(began, began.Add(4*time.Second)), 0, "one is refused, and one ends later")
}
