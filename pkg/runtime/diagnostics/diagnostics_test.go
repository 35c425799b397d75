package diagnostics_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

var (
	topic   = symptom.Subject{Kind: symptom.Events, Name: "bus", Topic: "orders"}
	errDown = errors.New("down")
)

func TestOnlyWhatLastsIsASymptom(t *testing.T) {
	// In a script, a capital is a failure of that item and a small letter its success. A dot is ten seconds, "!" a
	// failure without retries, "?" a wait of the item a, "x" a dropped event, and "#" an error in the log.
	for script, count := range map[string]int{
		"AAA..": 0, "AAA...": 3, "AA......": 0, "ABC...": 3, "AAA...a": 0, "ABC...d": 0,
		"Ab.Ab.Ab.": 3, "Aa.Bb.Cc.Dd.Aa...": 0,
		"?": 1, "?b": 1, "?a": 0, "?Ab": 0,
		"!": 1, "!a": 0, "xa.": 1, "xx" + strings.Repeat(".", 360): 2, "x" + strings.Repeat(".", 361): 0,
		"AAA" + strings.Repeat(".", 31): 0,
		"###....":                       0, "#..#..#": 3, "#..#..#.......": 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			r := diagnostics.New(slog.New(slog.DiscardHandler))
			log := r.Watch(slog.New(slog.NewTextHandler(new(strings.Builder), nil))) // slog.DiscardHandler would get no records
			for i, step := range strings.Split(script, "") {
				switch step {
				case ".":
					time.Sleep(10 * time.Second)
				case "!":
					r.Broken(topic, "", errDown)
				case "?":
					r.Waiting(topic, "a", errDown)
				case "x":
					r.Dropped("bus", "orders", "no_route", errDown)
				case "#":
					log.Warn("a warning is no error")
					log.With("component", "bus").Error(fmt.Sprint("cannot connect: attempt ", i), "error", errDown)
				case strings.ToUpper(step):
					r.Record(topic, strings.ToLower(step), errDown)
				default:
					r.Record(topic, step, nil)
				}
			}
			found := r.Report(t.Context()).Symptoms
			if count == 0 {
				assert.Empty(t, found, script)
			} else if assert.Len(t, found, 1, script) {
				assert.Equal(t, count, found[0].Count, script)
				assert.Equal(t, "down", found[0].Error, script)
			}
		})
	}
}

func TestAReportIsBoundedAndHasNoPasswords(t *testing.T) {
	r := diagnostics.New(slog.New(slog.DiscardHandler))
	r.Dropped("bus", "orders", "expired", errDown)
	for i := range 300 {
		s := symptom.Subject{Kind: symptom.Calls, Name: fmt.Sprint("https://ann:swordfish@host", i)}
		r.Broken(s, "", errors.New("postgres://ann:swordfish@db "+strings.Repeat("x", 10_000)))
	}
	found := r.Report(t.Context()).Symptoms
	require.Len(t, found, 101)
	assert.Equal(t, symptom.Dropped, found[100].Kind, "one kind does not push out another")
	assert.Len(t, found[0].Error, 500)
	assert.NotContains(t, fmt.Sprint(found), "swordfish")
}

func TestASettingIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lockedbuffer.Buffer
		r := diagnostics.New(slog.New(slog.NewTextHandler(&out, nil)))
		r.AddSettings(func(context.Context) []symptom.Symptom {
			return []symptom.Symptom{diagnostics.Setting("the limit", "it is misspelled")}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r.Work(ctx)
		assert.Equal(t, 1, strings.Count(out.String(), "the limit has no effect: it is misspelled"))
		assert.Len(t, r.Report(t.Context()).Symptoms, 1)
	})
}
