package diagnostics_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const served = "plum harbor/violin-42"

func serve(r *diagnostics.Recorder, values ...string) {
	for _, value := range values {
		r.Served(map[string]string{"key": value})
	}
}

func TestWhatIsHidden(t *testing.T) {
	r, home := diagnostics.New(telemetry.Discard()), t.TempDir()
	r.SetComponents(map[string]bool{"statestore": true})
	serve(r, "plum harbor", served+"\n", "admin", "localhost", "statestore", home, "/no/file/has+this=name")
	for text, want := range map[string]string{
		"no key " + served + ".":                          "no key ***.",
		"?key=" + url.QueryEscape(served):                 "?key=***",
		base64.StdEncoding.EncodeToString([]byte(served)): "***",
		"cut at plum harbor/vio… and at plum harb":        "cut at ***… and at ***",
		"key /no/file/has+this=name":                      "key ***",
		"admin at localhost, statestore in " + home:       "admin at localhost, statestore in " + home,
	} {
		assert.Equal(t, want, r.Hide(text))
	}
}

func TestAServedSecretIsInNoReport(t *testing.T) {
	r, out := notifying()
	serve(r, served)
	log := r.Watch(telemetry.NewLogger(out, telemetry.LogOptions{}))
	err := errors.New("no key " + served)
	log.Warn(err.Error())
	log.Info("an event waits", "error", err)
	r.Notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "a call has failed", Cause: err.Error()})
	r.Broken(topic, "", err)
	fmt.Fprint(out, r.Report(t.Context()))
	require.Equal(t, 4, strings.Count(out.String(), "no key ***"), out.String())
}

func TestTheSecretsThatWereServedLongestAgoAreForgotten(t *testing.T) {
	for size, kept := range map[int]int{20: 1000, 1 << 10: 256, 1 << 20: 16} {
		r := diagnostics.New(telemetry.Discard())
		value := func(i int) string { return fmt.Sprintf("key-%05d-", i) + strings.Repeat("-", size-11) + "x" }
		for i := range kept + 1 {
			serve(r, value(i), value(0))
		}
		assert.Equal(t, "***", r.Hide(value(0)[:10]), "it is still being read")
		assert.Equal(t, value(1)[:10], r.Hide(value(1)[:10]), size)
		assert.Equal(t, "***", r.Hide(value(2)[:10]), size)
	}
}

func TestReadingAKnownSecretAllocatesNothing(t *testing.T) {
	r, values := diagnostics.New(telemetry.Discard()), map[string]string{"key": served}
	r.Served(values)
	require.Zero(t, testing.AllocsPerRun(100, func() { r.Served(values) }))
}

func BenchmarkLogWithServedSecrets(b *testing.B) {
	for _, secrets := range []int{0, 10, 1000} {
		r := diagnostics.New(telemetry.Discard())
		for i := range secrets {
			serve(r, fmt.Sprint(served, i))
		}
		log := r.Watch(telemetry.NewLogger(io.Discard, telemetry.LogOptions{}))
		b.Run(fmt.Sprintf("healthy/%d", secrets), func(b *testing.B) {
			for b.Loop() {
				log.Info("HTTP API Called", "method", "GET /v1.0/state/statestore/order-17")
			}
		})
		b.Run(fmt.Sprintf("failure/%d", secrets), func(b *testing.B) {
			for b.Loop() {
				log.Warn("event is sent again", "error", errDown)
			}
		})
	}
}

func TestASecretDoesNotHideAPublicName(t *testing.T) {
	r := diagnostics.New(telemetry.Discard())
	serve(r, "payments", "postgres://orders:orders@localhost:5432/orders", "payments-x8Kq2mZpL0vR")
	r.Broken(symptom.Subject{Kind: symptom.Calls, Name: "payments"}, "", errDown)
	r.Record(symptom.Subject{Kind: symptom.Events, Topic: "web-orders"}, "", errDown)
	assert.Equal(t, "payments", r.Report(t.Context()).Symptoms[0].Name)
	assert.Equal(t, "payments refuses *** on web-orders", r.Hide("payments refuses payments-x8Kq2mZpL0vR on web-orders"))
	assert.Equal(t, "no login with ***", r.Hide("no login with orders"))
}
