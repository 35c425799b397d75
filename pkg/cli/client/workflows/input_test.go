package workflows_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
)

var noon = time.Date(2026, 1, 9, 12, 0, 0, 0, time.FixedZone("", 3600))

func TestParseAge(t *testing.T) {
	for text, want := range map[string]string{
		"0s": "2026-01-09T11:00:00Z", "1.5h": "2026-01-09T09:30:00Z", "7d": "2026-01-02T11:00:00Z",
		"1w": "2026-01-02T11:00:00Z", "1d12h": "2026-01-07T23:00:00Z", "1w1d30m": "2026-01-01T10:30:00Z",
		"2026-01-02T15:04:05Z": "2026-01-02T15:04:05Z", "2026-01-02T15:04:05": "2026-01-02T14:04:05Z", "2026-01-02": "2026-01-01T23:00:00Z",
	} {
		got, err := workflows.ParseAge(text, noon)
		require.NoError(t, err, text)
		assert.Equal(t, want, got.UTC().Format(time.RFC3339), text)
	}
	for _, text := range []string{"", "7", "-1h", "-1d", "d", "999999d", "106751d24h", "1d-1h", "1d12", "1d1w", "1h1d", "1.5d", "yesterday", "0001-01-01T00:00:00Z"} {
		_, err := workflows.ParseAge(text, noon)
		assert.ErrorContains(t, err, "such as 90m or 7d", text)
	}
}

func FuzzParseAge(f *testing.F) {
	for _, seed := range []string{"65535d", "1w2d3h", "1h30m", "2026-01-02", "0001-01-01T01:00:00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		before, err := workflows.ParseAge(text, noon)
		if err != nil {
			return
		}
		after, err := workflows.ParseDelay(text, noon)
		require.NoError(t, err)
		assert.False(t, before.IsZero() || after.Before(before))
	})
}

func TestParseData(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": 1}`: `{"a": 1}`, `7`: `7`, `"ann"`: `"ann"`, `say "hi"`: `"say \"hi\""`, `R&D <a>`: `"R&D <a>"`, `{a:1}`: "", ` ["a`: "", "\xff": "",
	} {
		got, err := workflows.ParseData(text)
		assert.Equal(t, want, got)
		assert.Equal(t, want == "", err != nil, text)
	}
}

func FuzzParseData(f *testing.F) {
	f.Add(`{"a": 1}`)
	f.Add("ann")
	f.Fuzz(func(t *testing.T, text string) {
		if data, err := workflows.ParseData(text); err == nil {
			assert.True(t, json.Valid([]byte(data)))
		}
	})
}
