package modelapi

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/conversation"
	"github.com/dapr/components-contrib/metadata"
)

// This file chooses the reasoning effort and the temperature of a request to a model. It also passes the
// max_tokens of a request to the driver, whose interface has no field for that limit.

// Tuning are the model parameters of one request. Their zero values select the model's defaults.
type Tuning struct {
	// Effort is not checked, because each model has its own levels.
	Effort      string
	Temperature float64
}

// Tuner belongs to one component. It is safe for concurrent use.
type Tuner struct {
	// Effort is the component's setting, which the metadata of a request can replace.
	Effort string
	// Log may be nil.
	Log *slog.Logger

	// noTemperature says that the model has refused a temperature with the component's effort.
	noTemperature atomic.Bool
}

// SendTuned calls send, and calls it again without the temperature if the model takes none. Many reasoning models
// refuse it, some only while they reason, and agent frameworks send one by default.
func SendTuned[Answer any](t *Tuner, in *contrib.Request, send func(Tuning) (Answer, error)) (Answer, error) {
	asked, _ := metadata.GetMetadataProperty(in.Metadata, "reasoningEffort")
	v := Tuning{Effort: strings.ToLower(strings.TrimSpace(cmp.Or(asked, t.Effort)))}
	usual := asked == "" || asked == t.Effort
	if !usual || !t.noTemperature.Load() {
		v.Temperature = in.Temperature
	}
	response, err := send(v)
	inEveryRange := v.Temperature > 0 && v.Temperature <= 1 // another value may be the app's mistake
	if !inEveryRange || !isAboutTemperature(err) {
		return response, err
	}
	if usual {
		known := t.noTemperature.Swap(true)
		if !known && t.Log != nil {
			t.Log.Warn("the model refuses a temperature, so the sidecar leaves it out of requests")
		}
	}
	v.Temperature = 0
	return send(v)
}

func isAboutTemperature(err error) bool {
	refused, ok := errors.AsType[*StatusError](err)
	if !ok || refused.Status != http.StatusBadRequest {
		return false
	}
	// Only OpenAI names the field apart from the message.
	return strings.Contains(strings.ToLower(cmp.Or(refused.Param, refused.Message)), "temperature")
}
