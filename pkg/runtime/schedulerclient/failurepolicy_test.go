package schedulerclient_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

func request(name, interval string) string {
	return `{"data":1.0,"` + name + `":{"constant":{"interval":` + interval + `,"maxRetries":2}}}`
}

func TestNormalize(t *testing.T) {
	for given, want := range map[string]string{
		`"1m"`: `"60s"`, `"500ms"`: `"0.500s"`, `"0h0m5s0ms0μs"`: `"5s"`, `"P1D"`: `"86400s"`, `"99999999999s"`: `"99999999999s"`, `null`: `null`, `5`: `5`,
	} {
		for _, name := range []string{"failurePolicy", "failure_policy"} {
			got, err := schedulerclient.NormalizeFailurePolicy([]byte(request(name, given)))
			require.NoError(t, err)
			require.Equal(t, request(name, want), string(got))
		}
	}
	_, err := schedulerclient.NormalizeFailurePolicy([]byte(request("failurePolicy", `"soon"`)))
	require.ErrorContains(t, err, `failurePolicy.constant.interval: "soon" is not a duration`)
}

func FuzzNormalize(f *testing.F) {
	f.Add(request("failurePolicy", `"1m"`))
	f.Add(`{"failure_policy":{"constant":[]}`)
	f.Fuzz(func(t *testing.T, body string) {
		if got, err := schedulerclient.NormalizeFailurePolicy([]byte(body)); err == nil {
			require.Equal(t, json.Valid([]byte(body)), json.Valid(got))
		}
	})
}
